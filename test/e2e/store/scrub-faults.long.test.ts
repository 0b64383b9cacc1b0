/** The scrub on three nodes and both stores: restarts, an unreachable store, and repairs with real clients. */
import { randomBytes } from 'node:crypto';
import { appendFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { SweptRados } from '../../../chaos/damage/rados-store.ts';
import { type Cluster, prepareCluster } from '../../../chaos/process/cluster.ts';
import { type FileService, requestObject, serveObjects, USER } from '../../../chaos/process/file-service.ts';
import { LAUNCHER, run } from '../../../chaos/process/programs.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import type { ScrubView } from '../../../src/api/admin.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { type DamageBlock, damageFiles, flipBit, scrub } from '../support/scrub.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;

async function request(service: FileService, method: string, name: string, body?: Buffer, node = 0) {
  return requestObject(service, node, `box/${name}`, { method, ...(body && { body }), timeoutMs: 60_000 });
}

const statusAt = (cluster: Cluster, node: string) => cluster.jsonVia<ScrubView>(node, 'scrub', 'status');

/** Restarts the cluster with more lines in each node.toml. */
async function configure(cluster: Cluster, lines: string): Promise<void> {
  for (const node of cluster.names) appendFileSync(nodePaths(cluster.directory, node).config, `\n${lines}\n`);
  await cluster.down();
  await cluster.up();
}

async function damageAndRepair(cluster: Cluster, damage: DamageBlock): Promise<void> {
  const service = await serveObjects(cluster, 'box');
  const folder = temporaryDirectory();
  const files = { swift: randomBytes(2 * MIB), rclone: randomBytes(2 * MIB), sync: randomBytes(2 * MIB) };
  const environment = { ST_AUTH: service.authUrls[1]!, ST_USER: USER, ST_KEY: service.key, RCLONE_CONFIG: '/dev/null' };
  const client = (program: string, ...args: string[]) => run(program, args, { directory: folder, environment });
  const remote = ['--swift-auth', environment.ST_AUTH, '--swift-user', USER, '--swift-key', service.key];
  const uploadAll = async () => {
    await client('swift', 'upload', 'box', 'swift');
    await client('rclone', ...remote, 'copyto', '--ignore-times', 'rclone', ':swift:box/rclone');
    await client(process.execPath, LAUNCHER, 'sync', 'sync', 'object:/demo/box/sync');
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content);
  await uploadAll();
  expect(await request(service, 'PUT', 'twin', files.swift)).toMatchObject({ status: 201 });
  await cluster.createVolume('disk', '8M');
  await qemuIo(cluster.uri('disk', 'n1'), 'write -P 0x11 0 1M');
  await cluster.json('volume', 'snapshot', 'disk', 'monday');
  await cluster.jsonVia('n3', 'volume', 'hash', 'monday');
  await cluster.json('gc', 'run', '--now');
  expect(await scrub(cluster, 'n2')).toMatchObject({ ok: true, objects: 4, snapshots: 1 });

  await damage(files.swift, flipBit);
  await damage(files.rclone, (block) => block.subarray(0, 4096));
  await damage(files.sync, () => null);
  await damage(Buffer.alloc(MIB, 0x11), flipBit);
  const objects = (...names: string[]) => [...names.map((name) => `/demo/box/${name}`), 'monday', 'disk'];
  expect((await scrub(cluster, 'n3')).names).toEqual(objects('rclone', 'swift', 'sync', 'twin'));

  await uploadAll();
  expect((await scrub(cluster)).names).toEqual(objects());
  for (const [name, content] of Object.entries(files)) {
    const response = await request(service, 'GET', name, undefined, 2);
    expect(typeof response !== 'string' && response.body.equals(content), name).toBe(true);
  }
}

/** Attaches a guest to a new clone of the image. It reads in small requests, which fill the node's cache. */
async function attachClone(cluster: Cluster, name: string, node: string) {
  await cluster.json('volume', 'clone', 'object:/demo/box/image', name);
  const client = await NbdClient.connect(cluster.uri(name, node));
  atTestEnd(() => client.close());
  // The read fails while the block is on the damage record.
  const read = () => client.read(0, 16_384).catch(() => Buffer.alloc(0));
  const has = async (content: Buffer) => content.subarray(0, 16_384).equals(await read());
  return { client, has };
}

async function healUnderGuests(cluster: Cluster, damage: DamageBlock): Promise<void> {
  const service = await serveObjects(cluster, 'box');
  const image = randomBytes(MIB);
  expect(await request(service, 'PUT', 'image', image)).toMatchObject({ status: 201 });
  const running = await attachClone(cluster, 'running', 'n2');
  const paused = await attachClone(cluster, 'paused', 'n3');
  const written = await attachClone(cluster, 'written', 'n1');
  // An open descriptor keeps the shorter length.
  await damage(image, (block) => flipBit(block).subarray(0, 8192));
  expect([await running.has(image), await paused.has(image)]).toEqual([false, false]);
  await written.client.write(4096, image.subarray(4096, 4608), { fua: true });
  expect((await scrub(cluster)).names).toEqual(['/demo/box/image', 'running', 'paused', 'written']);
  await request(service, 'DELETE', 'image');
  await cluster.json('gc', 'run', '--now');
  expect((await scrub(cluster)).names).toEqual(['running', 'paused', 'written']);

  cluster.signal('n3', 'SIGSTOP');
  await eventually('an upload heals the block', async () => {
    await request(service, 'PUT', 'other', image);
    return running.has(image);
  });
  cluster.signal('n3', 'SIGCONT');
  await eventually('the paused node evicts the block', () => paused.has(image));
  const copied = { kind: 'volume', name: 'written', problem: 'a write has copied damaged data to byte 4608' };
  expect((await scrub(cluster)).damaged).toEqual([copied]);
  await written.client.write(0, image, { fua: true });
  expect((await scrub(cluster)).ok).toBe(true);
}

const REPAIRS = Object.entries({
  'are named, and repaired by swift, rclone and sync': damageAndRepair,
  'are healed under attached guests, also on a paused node': healUnderGuests,
});

daemonTest('an upload heals the clone on a node of the previous release', async () => {
  const cluster = await startCluster({ store: 'file', launcher: await previousLauncher() });
  await cluster.terminate('n1');
  cluster.launcher = LAUNCHER;
  await cluster.start('n1');
  await cluster.ready('n1');
  const service = await serveObjects(cluster, 'box');
  const image = randomBytes(MIB);
  expect(await request(service, 'PUT', 'image', image, 1)).toMatchObject({ status: 201 });
  const guest = await attachClone(cluster, 'vm', 'n2');
  await damageFiles(cluster)(image, flipBit);
  expect(await guest.has(image)).toBe(false);
  expect(await request(service, 'PUT', 'other', image)).toMatchObject({ status: 201 });
  expect([await guest.has(image), (await scrub(cluster)).ok]).toEqual([true, true]);
});

requireTools(['swift', 'rclone', 'qemu-io'])('damaged blocks', () => {
  for (const [title, repair] of REPAIRS)
    daemonTest(title, async () => {
      const cluster = await startCluster({ store: 'file' });
      await repair(cluster, damageFiles(cluster));
    });
});

requireTools([...CEPH_TOOLS, 'swift', 'rclone', 'qemu-io'])('damaged blocks on Ceph', () => {
  for (const [title, repair] of REPAIRS)
    daemonTest(title, async () => {
      const { confFile, user } = await sharedCeph();
      const raw = new SweptRados(await sharedCeph());
      atTestEnd(() => raw.dispose());
      const cluster = await prepareCluster(atTestEnd);
      const place = ['--ceph-conf', confFile, '--ceph-user', `client.${user}`, '--ceph-namespace', raw.namespace];
      await cluster.up('--store', 'rados', ...place);
      await repair(cluster, async (start, change) => {
        const found = [...(await raw.save())].filter(([, { data }]) => data.subarray(0, start.length).equals(start));
        expect(found).toHaveLength(1);
        const [name, object] = found[0]!;
        const data = change(object.data);
        await raw.set(name, data && { ...object, data });
      });
    });
});

daemonTest('a scrub continues after the death of its leader and a restart, and can be canceled', async () => {
  const cluster = await startCluster({ store: 'file' });
  const service = await serveObjects(cluster, 'box');
  const contents = Array.from({ length: 30 }, () => randomBytes(MIB));
  for (const [at, content] of contents.entries()) await request(service, 'PUT', `${10 + at}`, content);
  await configure(cluster, `[scrub]\nbytesPerSecond = ${MIB}`);
  await damageFiles(cluster)(contents[0]!, flipBit);
  const leader = (await cluster.leader('n1'))!;
  const other = cluster.names.find((name) => name !== leader)!;
  const waiting = scrub(cluster, other);
  await eventually('the damage is recorded', async () => (await statusAt(cluster, other)).running?.damagedCount === 1);
  // A scrub that started again would find nothing.
  await damageFiles(cluster)(flipBit(contents[0]!), flipBit);
  await cluster.kill(leader);
  expect(await waiting).toMatchObject({ run: 1, objects: 30, names: ['/demo/box/10'] });

  await cluster.up();
  const canceled = cluster.cli(['scrub', 'run'], { via: other });
  await eventually('the next scrub runs', async () => (await statusAt(cluster, leader)).running);
  expect(await cluster.jsonVia(leader, 'scrub', 'cancel')).toEqual({ run: 2 });
  expect((await canceled).error).toMatchObject({ code: 'conflict', message: 'scrub 2 was canceled' });
  const status = await statusAt(cluster, other);
  expect(status).toMatchObject({ running: null, last: { run: 1 }, nextAt: expect.any(String) });
  await cluster.killAll();
  await cluster.up();
  for (const node of cluster.names) expect(await statusAt(cluster, node)).toEqual(status);
});

requireTools(['qemu-io'])('a node without an object gateway', () => {
  daemonTest('hashes snapshots, scrubs periodically, and reports an unreachable store as an error', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    expect(await scrub(cluster), 'an empty cluster').toMatchObject({ ok: true, objects: 0 });
    const { config } = nodePaths(cluster.directory, 'n1');
    writeFileSync(config, readFileSync(config, 'utf8').replace(/^\[objects\][^[]*/m, ''));
    await cluster.createVolume('disk', '1T');
    await qemuIo(cluster.uri('disk', 'n1'), 'write -P 0x11 900G 1M');
    await cluster.json('volume', 'snapshot', 'disk', 'monday');
    expect(await scrub(cluster)).toMatchObject({ ok: true, snapshots: 0, unhashedSnapshots: 1 });

    const superblock = join(cluster.directory, 'store/superblock');
    renameSync(superblock, `${superblock}.away`);
    expect((await cluster.cli(['scrub', 'run'])).error).toMatchObject({
      code: 'unavailable',
      message: expect.stringContaining('there is no store'),
    });
    renameSync(`${superblock}.away`, superblock);
    expect(await scrub(cluster)).toMatchObject({ run: 3, ok: true });

    await configure(cluster, '[scrub]\nintervalMs = 1000');
    expect(await cluster.json('volume', 'hash', 'monday')).toMatchObject({ stored: true });
    await damageFiles(cluster)(Buffer.alloc(MIB, 0x11), flipBit);
    await eventually('a periodic scrub finds the damage', async () => {
      return (await statusAt(cluster, 'n1')).last?.damaged[0]?.name === 'monday';
    });
  });
});
