/** Storage classes on Ceph in a recovery from the store, in backups and in restores. */
import { randomBytes } from 'node:crypto';
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createClassPools, deletePool } from '../../../chaos/ceph/class-pools.ts';
import { CLASS_POOLS } from '../../../chaos/ceph/cluster.ts';
import type { AdoptionView } from '../../../src/api/admin.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { blocksIn } from '../support/classes.ts';
import { checksum, temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { NewNode } from '../support/new-node.ts';

const MIB = 1024 ** 2;
const SIZE = 16 * MIB;
const { fast, cold } = CLASS_POOLS;

async function write(uri: string, offset: number, length: number): Promise<void> {
  const client = await NbdClient.connect(uri);
  await client.write(offset, randomBytes(length));
  await client.flush();
  await client.close();
}

async function startWithClasses() {
  const ceph = await sharedCeph();
  const [cluster] = await Promise.all([startCluster({ store: 'rados', nodes: 1 }), createClassPools(ceph, fast, cold)]);
  const { request } = cluster.admin('n1');
  await request('createClass', { body: { name: 'fast', pool: fast } });
  await request('createClass', { body: { name: 'cold', pool: cold } });
  const uri = (name: string) => cluster.uri(name, 'n1');
  const create = async (name: string, className: string) => {
    await request('createVolume', { body: { name, size: SIZE, blockSize: MIB, class: className } });
    await write(uri(name), 0, SIZE);
  };
  const counts = () =>
    Promise.all([ceph.blocksPool, fast, cold].map(async (pool) => (await blocksIn(cluster, pool)).length));
  return { ceph, cluster, request, uri, create, counts };
}

requireTools([...CEPH_TOOLS, 'nbdcopy'])('storage classes', () => {
  it('return in a recovery from the store alone, which ends a running move', async () => {
    const { cluster, request, uri, create, counts } = await startWithClasses();
    for (const name of ['fast', 'cold', 'default']) await create(`in-${name}`, name);
    await create('moving', 'fast');
    await request('snapshotVolume', { name: 'in-cold', body: { name: 'in-cold@v1' } });
    await cluster.json('volume', 'move', 'moving', '--class', 'cold', '--rate', '256K', '--no-wait');
    await expect.poll(async () => (await blocksIn(cluster, cold)).length, { timeout: 60_000 }).toBeGreaterThan(16);
    const names = ['in-fast', 'in-cold', 'in-cold@v1', 'in-default', 'moving'];
    const hashes = (uriOf: (name: string) => string) => Promise.all(names.map((name) => checksum(uriOf(name))));
    const before = await hashes(uri);
    await expect
      .poll(() => cluster.admin('n1').call('GET', '/v1/cluster'), { timeout: 30_000 })
      .toMatchObject({ store: { copyBehindMs: 0 } });
    await cluster.kill('n1');

    const node = new NewNode(cluster, 'n9');
    node.prepare('n1');
    renameSync(join(cluster.directory, 'n1/raft'), join(cluster.directory, 'lost'));
    expect((await cluster.cli(['cluster', 'restore', '--config', node.config])).value).toMatchObject({
      source: 'store',
    });
    await node.start();
    const { warnings, doubtful } = await node.json<AdoptionView>('gc', 'adopt');
    expect(doubtful).toEqual([]);
    expect(warnings).toMatchObject([{ name: 'moving', reason: expect.stringContaining('volume move --class cold') }]);
    expect(await node.json('class', 'ls')).toMatchObject([
      { name: 'default' },
      { name: 'cold', pool: cold, state: 'ready', volumes: 2 },
      { name: 'fast', pool: fast, state: 'ready', volumes: 1 },
    ]);
    expect(await node.json('gc', 'run')).toMatchObject({ error: null });
    expect(await hashes((name) => node.uri(name))).toEqual(before);
    expect(await node.admin.call('GET', '/v1/volumes/moving')).not.toHaveProperty('move');
    expect((await counts())[1], 'the move has not continued').toBeGreaterThan(16);

    await node.json('volume', 'move', 'moving', '--class', 'cold');
    expect(await hashes((name) => node.uri(name))).toEqual(before);
    await write(node.uri('in-cold'), 0, MIB);
    await node.json('volume', 'snapshot', 'in-cold@v2');
    expect(await counts()).toEqual([16, 16, 33]);
  });

  it('keep backups incremental after a move and the deletion of the old pool, and return in a restore', async () => {
    const { ceph, cluster, request, uri, create } = await startWithClasses();
    const target = `${temporaryDirectory()}/target`;
    type Backup = { id: string; base: string | null; readBytes: number; transferredBytes: number };
    const backUp = (name: string) => cluster.json<Backup>('backup', 'create', name, '--to', target);
    const restore = (id: string, ...args: string[]) =>
      cluster.cli(['backup', 'restore', id, ...args, '--from', target]);
    await create('idle', 'cold');
    await create('busy', 'cold');
    await request('snapshotVolume', { name: 'idle', body: { name: 'idle@v1' } });
    await write(uri('idle'), 2 * MIB, MIB);
    const diff = async () => (await request('diffVolume', { name: 'idle@v1', query: { to: 'idle' } })).extents;
    const [idle, busy, extents] = [await backUp('idle'), await backUp('busy'), await diff()];
    expect(extents).toMatchObject([{ offset: 2 * MIB, length: MIB }]);
    const original = await checksum(uri('busy'));

    for (const name of ['idle', 'busy']) await cluster.json('volume', 'move', name, '--class', 'fast');
    await cluster.json('class', 'rm', 'cold');
    await deletePool(ceph, cold);
    await write(uri('busy'), 5 * MIB, 64 << 10);
    expect(await diff()).toEqual(extents);
    const [idleNext, busyNext] = [await backUp('idle'), await backUp('busy')];
    const figures = [idle, idleNext, busy, busyNext].map((each) => `${each.readBytes}/${each.transferredBytes}`);
    console.log(`bytes read/sent: idle ${figures.slice(0, 2).join(', ')}; busy ${figures.slice(2).join(', ')}`);
    expect(idleNext).toMatchObject({ base: idle.id, readBytes: 0 });
    expect(idleNext.transferredBytes, 'only a manifest').toBeLessThan(4096);
    expect(busyNext.base).toBe(busy.id);
    expect(busyNext.transferredBytes).toBeLessThan(80 << 10);

    expect((await restore(busy.id, 'old')).error).toMatchObject({
      message: expect.stringContaining("lacks the class 'cold' of 'busy'"),
      hint: expect.stringContaining('--class'),
    });
    expect((await restore(busy.id, 'old', '--class', 'default')).value).not.toHaveProperty('class');
    expect((await restore(busyNext.id, 'new')).value).toMatchObject({ class: 'fast' });
    expect([await checksum(uri('old')), await checksum(uri('new'))]).toEqual([original, await checksum(uri('busy'))]);
    expect(await blocksIn(cluster, ceph.blocksPool)).toHaveLength(16);
  });
});
