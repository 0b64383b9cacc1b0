/** Restores families of volumes and snapshots into another cluster: equal data, settings, relations and space. */
import { randomBytes } from 'node:crypto';
import { globSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect } from 'vitest';
import { allocatedBytes } from '../../../chaos/process/store-files.ts';
import type { RestoreItem } from '../../../src/backup/core/older-copies.ts';
import { createBackup } from '../../../src/backup/create/create.ts';
import { backUpSnapshots } from '../../../src/backup/create/snapshot-parts.ts';
import { listHeaders } from '../../../src/backup/history/list.ts';
import { readManifest } from '../../../src/backup/manifest.ts';
import { verifyBackups } from '../../../src/backup/verify/verify.ts';
import { restoreVolumes, type VolumeSetRequest } from '../../../src/backup/volumes/restore-set.ts';
import { waitFor } from '../../support/wait.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { type Cluster, shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

const SIZE = 8 * MIB;
const PAGE = 4096;
const oldCluster = shareCluster({ nodes: 1, store: 'file' });
const newCluster = shareCluster({ nodes: 1, store: 'file' });

const collect = () => newCluster().json('gc', 'run');
const usedBytes = ({ directory }: Cluster) => allocatedBytes(join(directory, 'store/blocks'));

/** A test works on the names that start with its prefix. */
async function startFamily(prefix: string) {
  const old = backupsAt(oldCluster().admin('n1'));
  const fresh = backupsAt(newCluster().admin('n1'), old.path);
  const { clusterId } = await old.api('identity');
  await old.context.target.identity.initialize();
  const usedBefore = usedBytes(newCluster());
  const items: RestoreItem[] = [];
  const describe = async ({ api }: typeof old) =>
    (await api('describeVolumes', { query: {} })).filter(
      ({ name }) => name.startsWith(prefix) && !/-backup-/.test(name),
    );
  let [round, writtenBytes] = [0, 0];
  /** Changes every chunk: 8 pages get new data, and one becomes zeros. */
  const scatter = (name: string) =>
    old.withDisk(name, async (disk) => {
      round++;
      for (let offset = round * PAGE; offset < SIZE; offset += 32 * PAGE) await disk.write(offset, randomBytes(PAGE));
      for (let offset = (round + 16) * PAGE; offset < SIZE; offset += MIB) await disk.zero(offset, PAGE);
      writtenBytes += SIZE / 32;
    });
  return {
    ...{ old, fresh, items, clusterId, scatter, describe },
    async create(name: string) {
      await old.api('createVolume', { body: { name, size: SIZE } });
      await old.write(name, 0, SIZE);
      writtenBytes += SIZE;
    },
    snapshot: (volume: string, name: string) => old.api('snapshotVolume', { name: volume, body: { name } }),
    remove: (name: string) => old.api('removeVolume', { name, query: { permanent: true } }),
    async clone(origin: string, ...names: string[]) {
      for (const name of names) {
        if (origin.startsWith('/')) await old.api('cloneFile', { body: { file: origin, name } });
        else await old.api('cloneSnapshot', { name: origin, body: { name } });
        await scatter(name);
      }
    },
    async backUp(chunkSizes: Record<string, number> = {}) {
      const all = await describe(old);
      const ids = all.flatMap(({ id, kind }) => (kind === 'snapshot' ? id : []));
      const { parts, failures } = await backUpSnapshots({ ids, schedule: null, reusable: [] }, old.context);
      expect(failures).toEqual([]);
      for (const description of all) {
        const request = { volume: description.name, chunkSize: chunkSizes[description.name] };
        items.push({ description, backup: parts.get(description.id) ?? (await createBackup(request, old.context)).id });
      }
    },
    async restore(options: Partial<VolumeSetRequest> = {}, context = fresh.context) {
      const results = await restoreVolumes({ clusterId, items, ...options }, context);
      return Object.fromEntries(results.map(({ name, state, problem }) => [name, problem ?? state]));
    },
    async expectRestored(imageBytes = 0) {
      for (const { name } of await describe(old)) {
        const [before, after] = await Promise.all([old, fresh].map(({ api }) => api('volumeInfo', { name })));
        expect([name, after!.origin, await fresh.hash(name)]).toEqual([name, before!.origin, await old.hash(name)]);
      }
      expect((usedBytes(newCluster()) - usedBefore) / (writtenBytes + imageBytes)).toBeLessThan(1.1);
      await expectNothingHidden();
    },
  };
}

async function expectNothingHidden() {
  const api = newCluster().admin('n1').request;
  const [{ volumes, snapshots }, listed] = [await api('backup'), await api('listVolumes', { query: {} })];
  expect(listed.filter(({ name }) => !name.includes('archipelago-restore'))).toHaveLength(volumes + snapshots);
}

async function uploaderOf(cluster: Cluster) {
  const { authUrl, key } = await cluster.json<{ authUrl: string; key: string }>('account', 'create', 'demo');
  const session = (await fetch(authUrl, { headers: { 'x-auth-user': 'demo:admin', 'x-auth-key': key } })).headers;
  const put = async (path: string, body = Buffer.alloc(0)) => {
    const request = { method: 'PUT', headers: { 'x-auth-token': session.get('x-auth-token')! }, body };
    expect((await fetch(`${session.get('x-storage-url')}/images${path}`, request)).status).toBe(201);
  };
  await put('');
  return put;
}

daemonTest('restores snapshots, clones of clones and resized clones with their settings', async () => {
  const { old, fresh, clusterId, create, snapshot, clone, scatter, ...family } = await startFamily('a');
  await create('a');
  await snapshot('a', 'a@1');
  await scatter('a');
  await clone('a@1', 'a-grown', 'a-shrunk', 'a-vm');
  const [first] = await old.api('snapshotGroup', { body: { suffix: 'g', volumes: ['a', 'a-vm'] } });
  await clone('a-vm@g', 'a-deep');
  await old.withDisk('a-vm', (disk) => disk.zero(3 * MIB, 5 * MIB));
  await old.api('resizeVolume', { name: 'a-grown', body: { size: 2 * SIZE + 512 } });
  await old.write('a-grown', 2 * SIZE, 512);
  await old.api('resizeVolume', { name: 'a-shrunk', body: { size: 5 * MIB + 512, shrink: true } });
  await snapshot('a-shrunk', 'a-shrunk@1');
  await old.api('resizeVolume', { name: 'a-shrunk', body: { size: SIZE } });
  const labels = { tier: 'gold', 'archipelago/account': 'acme' };
  await old.api('labelVolume', { name: 'a-vm', body: { ...labels, 'archipelago/removing': 'ganeti' } });
  await old.api('limitVolume', { name: 'a-vm', body: { iops: 5000 } });
  await old.api('grantAccess', { name: 'a-vm', body: { client: 'host1', snapshots: true } });
  await old.api('protectVolume', { name: 'a@1' });
  await family.backUp({ 'a-deep': 64 * 1024 });

  expect(new Set(Object.values(await family.restore({ dryRun: true })))).toEqual(new Set(['planned']));
  expect(await family.describe(fresh)).toEqual([]);
  expect(new Set(Object.values(await family.restore()))).toEqual(new Set(['restored']));
  await family.expectRestored();
  const group = { 'archipelago/group': `${clusterId}-${first!.id}` };
  expect(await family.describe(fresh)).toEqual(
    family.items.map(({ backup, description }) => ({
      ...description,
      id: expect.any(String),
      ancestorIds: description.ancestorIds.map(() => expect.any(String)),
      labels: { 'a-vm': labels, 'a@g': group, 'a-vm@g': group }[description.name] ?? {},
      restoredFrom: { clusterId, id: description.id, backup },
      lineage: expect.arrayContaining([`${clusterId}-${description.id}`]),
      ...(description.kind === 'volume' && { restoredState: { isPromoted: false, snapshotAt: expect.any(String) } }),
    })),
  );
  await fresh.api('revertVolume', { name: 'a-vm', body: { snapshot: 'a-vm@g' } });
  expect(await fresh.hash('a-vm')).toBe(await old.hash('a-vm@g'));
  await fresh.api('renameVolume', { name: 'a-deep', body: { name: 'a-renamed' } });
  for (const { context } of [fresh, old])
    expect(new Set(Object.values(await family.restore({}, context)))).toEqual(new Set(['present']));
});

daemonTest('derives removed origins, also when it continues beside a clone that has changed since', async () => {
  const { old, fresh, create, snapshot, clone, remove, scatter, items, ...family } = await startFamily('b');
  await create('b');
  await snapshot('b', 'b@1');
  await clone('b@1', 'b1', 'b2', 'b3', 'b4', 'b5', 'b6');
  await snapshot('b6', 'b6@1');
  await clone('b6@1', 'b7');
  await scatter('b6');
  for (const name of ['b', 'b@1', 'b6@1']) await remove(name);
  await family.backUp({ b4: 256 * 1024 });
  await family.restore({ items: items.map((item, place) => ({ ...item, isSelected: place < 2 })) });
  for (const name of ['b1', 'b2'])
    for (const { withDisk } of [old, fresh]) await withDisk(name, (disk) => disk.write(0, Buffer.alloc(PAGE, 7)));
  expect(await family.restore()).toMatchObject({ b1: 'present', b3: 'restored', b7: 'restored' });
  await collect();
  await family.expectRestored();
});

daemonTest('shares the blocks of an object, and derives its overwritten and deleted versions', async () => {
  const { fresh, clone, ...family } = await startFamily('c');
  const [put, putAgain] = [await uploaderOf(oldCluster()), await uploaderOf(newCluster())];
  const packed = gzipSync(Buffer.alloc(SIZE, 'packed'));
  for (const version of [1, 2, 3]) {
    const image = randomBytes(SIZE);
    await put('/os', image);
    await clone('/demo/images/os', ...['x', 'y', 'z'].slice(version - 1).map((name) => `c${version}${name}`));
    if (version === 3) await putAgain('/os', image);
  }
  await Promise.all([put('/deleted', randomBytes(SIZE)), put('/packed', packed), putAgain('/packed', packed)]);
  await clone('/demo/images/deleted', 'c4', 'c5');
  await clone('/demo/images/packed', 'c6', 'c7');
  await family.backUp();
  expect(new Set(Object.values(await family.restore()))).toEqual(new Set(['restored']));
  await collect();
  await family.expectRestored(5 * SIZE);
  expect((await family.describe(fresh))[0]).toMatchObject({ image: '/demo/images/os', ancestorIds: [] });
});

daemonTest('reads only what a new clone has changed, and stores a snapshot once unless it is damaged', async () => {
  const { old, create, snapshot, remove } = await startFamily('d');
  await create('d');
  const ids = [(await snapshot('d', 'd@1')).id, '99999'];
  const store = async () =>
    backUpSnapshots({ ids, schedule: null, reusable: (await listHeaders(old.context)).headers }, old.context);
  const { parts } = await store();
  expect(await store()).toEqual({ parts, failures: [], warnings: [], readBytes: 0, transferredBytes: 0 });
  writeFileSync(globSync(join(old.path, 'chunks/*/*'))[0]!, '');
  expect((await store()).readBytes).toBe(MIB);
  expect((await verifyBackups([], old.context)).ok).toBe(true);
  for (const [place, name] of ['d1', 'd2'].entries()) {
    await old.api('cloneSnapshot', { name: 'd@1', body: { name } });
    await old.write(name, place * MIB, PAGE);
  }
  expect((await old.roundTrip('d1')).readBytes).toBe(PAGE);
  await remove('d@1');
  expect((await old.roundTrip('d2')).readBytes).toBe(2 * PAGE);
});

daemonTest('neither overwrites nor clones a foreign snapshot, and fails only what is damaged', async () => {
  const { old, fresh, create, snapshot, clone, items, ...family } = await startFamily('e');
  await create('e');
  await snapshot('e', 'e@1');
  await clone('e@1', 'e1', 'e2');
  // Smaller changes go into a layer, above a chunk that the family shares.
  await old.write('e1', 2 * MIB, MIB);
  await family.backUp();
  await fresh.fill('foreign');
  await fresh.api('snapshotVolume', { name: 'foreign', body: { name: 'e@1' } });
  const { table } = (await readManifest(old.context.target, items[1]!.backup))!;
  writeFileSync(globSync(join(old.path, `chunks/*/${table.get(2)}.*`))[0]!, 'damage');
  expect(await family.restore()).toEqual({
    e: 'restored',
    'e@1': expect.stringContaining('has this name'),
    e1: expect.stringContaining('is damaged'),
    e2: 'restored',
  });
  expect(await family.restore({ acceptLoss: true })).toMatchObject({ e1: 'restored' });
  await old.withDisk('e1', (disk) => disk.zero(2 * MIB, MIB));
  for (const name of ['e', 'e1', 'e2']) expect(await fresh.hash(name)).toBe(await old.hash(name));
  expect(await fresh.hash('e@1')).toBe(await fresh.hash('foreign'));
  expect(await fresh.api('volumeInfo', { name: 'e1' })).toMatchObject({
    origin: null,
    lostWritesAt: expect.any(String),
  });
});

daemonTest('hides a volume and its snapshots until all are complete, through GC and an interruption', async () => {
  const { fresh, create, snapshot, scatter, ...family } = await startFamily('g');
  await create('g');
  await snapshot('g', 'g@1');
  await scatter('g');
  await family.backUp();
  const beforePublishing = (action: () => Promise<unknown>) => {
    const { client } = fresh.context;
    const request = async (operation: 'publishRestore', input: never) => {
      if (operation === 'publishRestore') await action();
      return client.request(operation, input);
    };
    return { ...fresh.context, client: { request, open: client.open.bind(client) } as unknown as typeof client };
  };
  const listed = await fresh.api('listVolumes', { query: { fields: 'name' } });
  const interrupt = beforePublishing(async () => {
    expect(await fresh.api('listVolumes', { query: { fields: 'name' } })).toEqual(listed);
    await expect(fresh.api('volumeUri', { name: 'g' })).rejects.toMatchObject({ code: 'not-found' });
    throw new Error('interrupted');
  });
  await expect(family.restore({}, interrupt)).rejects.toThrow('interrupted');
  await waitFor(expectNothingHidden);
  await family.restore({}, beforePublishing(collect));
  await family.expectRestored();
});
