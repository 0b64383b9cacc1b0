/** A recovery from a state with unfinished or temporary records, which the lost history has made permanent. */
import { expect, it, onTestFinished } from 'vitest';
import { withDevice } from '../../chaos/sim/model/checks.ts';
import { Cluster } from '../../chaos/sim/model/cluster/cluster.ts';
import { recoverNode } from '../../chaos/sim/model/cluster/recovery.ts';
import { collect, raiseLevel, wait } from '../../chaos/sim/model/operations/maintenance.ts';
import {
  damageStoredBackups,
  keepStoredBackups,
  newestStoredState,
} from '../../chaos/sim/model/operations/stored-backups.ts';
import { Run } from '../../chaos/sim/model/run.ts';
import { submit } from '../../chaos/sim/ownership/io.ts';
import type { AdminRequest } from '../../src/api/client.ts';
import { backupSnapshotName, type Command, doubtOf, EXPORT_LABEL } from '../../src/registry/index.ts';
import { removeIfUnused } from '../../src/services/backups/sweeper.ts';
import { IO_FLUSH, IO_READ, IO_WRITE } from '../../src/volume/index.ts';
import { NOON } from '../registry/harness.ts';

const GEOMETRY = { sizeBytes: 1 << 22, blockSizeBytes: 1 << 22 };
const DATA = new Uint8Array(4096).fill(7);

async function setUp(level = 5) {
  const cluster = new Cluster({ collectsByItself: false });
  const run = new Run(cluster);
  const node = cluster.newName();
  onTestFinished(() => cluster.kill(node));
  await run.succeed(cluster.start(node));
  await raiseLevel(run, level);
  const api: AdminRequest = (id, ...rest) => cluster.time.until(run.anyNode().admin.request(id, ...rest));
  const propose = (command: Command) => run.succeed(run.anyNode().propose(command));
  const record = (name: string) => run.registry.byName(name)!;
  const write = (name: string) =>
    run.succeed(
      withDevice(run.anyNode(), record(name), async (device) => {
        await submit(device, IO_WRITE, 0, DATA.slice());
        await submit(device, IO_FLUSH, 0, new Uint8Array());
      }),
    );
  const read = async (name: string) => {
    const bytes = new Uint8Array(DATA.length);
    await cluster.time.until(withDevice(run.anyNode(), record(name), (device) => submit(device, IO_READ, 0, bytes)));
    return bytes;
  };
  const importer = { node, livenessEpoch: run.registry.node(node)!.livenessEpoch };
  const beginImport = (name: string, labels = {}) =>
    propose({ type: 'create', name, ...GEOMETRY, labels, importer, createdAt: NOON });
  /** Recovers from the state before `history`. A `late` backup has that history, and turns up after the recovery. */
  const lose = async (history: () => Promise<unknown> = async () => undefined, backup = 'stale') => {
    await wait(run, 2);
    const state = cluster.log.last;
    cluster.faults.refusesBackups = backup === 'stale';
    await history();
    await wait(run, 2);
    cluster.kill(node);
    cluster.faults.refusesBackups = false;
    const putBack = await keepStoredBackups(run);
    while (backup !== 'stale' && (await newestStoredState(run)) !== null) await damageStoredBackups(run);
    await recoverNode(cluster, node, state);
    await run.succeed(cluster.start(node));
    await run.succeed(run.anyNode().services.exports.removeLeftovers());
    if (backup === 'late') await putBack();
  };
  const adopt = async (acceptLoss = false) => {
    const view = await api('adopt', { body: { acceptLoss } });
    await wait(run, 60);
    await collect(run, false);
    return view;
  };
  return { run, api, propose, record, write, read, importer, beginImport, lose, adopt };
}

it.each([
  [3, 'stale', 1],
  [5, 'stale', 1],
  [5, 'missing', 1],
  [5, 'stale', 2],
])('keeps an unfinished import as doubtful: level %i, %s backup, %i recoveries', async (level, backup, count) => {
  const { api, propose, record, write, read, beginImport, lose, adopt } = await setUp(level);
  await beginImport('disk');
  await lose(() => write('disk').then(() => propose({ type: 'finishImport', id: record('disk').id })), backup);
  if (count > 1) await lose();
  const { doubtful } = await adopt(backup === 'missing');
  expect(doubtful).toMatchObject([{ name: 'disk', reason: expect.stringContaining('import or restore') }]);
  await expect(read('disk')).rejects.toThrow('doubtful');
  await api('acceptVolume', { name: 'disk', body: { acceptLoss: false } });
  expect(await read('disk')).toEqual(DATA);
});

it('follows a newer backup that has the outcome of an import', async () => {
  const { api, propose, record, write, read, beginImport, lose, adopt } = await setUp();
  for (const name of ['finished', 'cancelled']) await beginImport(name).then(() => write(name));
  await lose(async () => {
    await propose({ type: 'finishImport', id: record('finished').id });
    await api('removeVolume', { name: 'cancelled' });
  }, 'late');
  expect(await adopt()).toMatchObject({ adopted: [{ name: 'finished' }], doubtful: [] });
  expect(await read('finished')).toEqual(DATA);
});

it('keeps the volume and the snapshots of an unfinished restore, and warns of the data of its source', async () => {
  const { api, propose, record, write, read, importer, lose, adopt } = await setUp();
  const staging = { source: GEOMETRY, hasOrigin: false, image: null, importer, createdAt: NOON };
  await propose({ type: 'stageVolume', name: 'disk', ...staging });
  await write('disk');
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  await lose();
  expect((await adopt()).doubtful).toMatchObject([
    { name: 'disk', reason: expect.stringContaining('data of another volume') },
    { name: 'monday' },
  ]);
  expect(record('disk')).not.toHaveProperty('staged');
  await api('acceptVolume', { name: 'monday', body: { acceptLoss: false } });
  expect(await read('monday')).toEqual(DATA);
});

it('needs consent to serve an unfinished import that cannot take the mark', async () => {
  const { beginImport, lose, adopt } = await setUp();
  await beginImport('disk', Object.fromEntries(Array.from({ length: 64 }, (_, index) => [`key${index}`, 'x'])));
  await lose();
  await expect(adopt()).rejects.toThrow('too many labels');
});

it('a later recovery adds its reason to the mark', async () => {
  const { run, api, propose, record, beginImport, lose, adopt } = await setUp();
  await beginImport('disk');
  await lose();
  // GC would give the volume an owner, which finishes a shrink at once.
  await api('adopt', { body: {} });
  const { id, epoch } = record('disk');
  const node = run.anyNode().name;
  await propose({ type: 'resize', id, epoch, sizeBytes: 512, shrink: true });
  run.cluster.kill(node);
  await recoverNode(run.cluster, node, run.cluster.log.last);
  await run.succeed(run.cluster.start(node));
  await adopt();
  expect(doubtOf(record('disk'))).toMatch(/import or restore.*shrink to 512/);
});

it.each(['stale', 'late'])('keeps the snapshot of an export that was protected since: %s backup', async (backup) => {
  const { api, propose, record, write, read, importer, lose, adopt } = await setUp();
  await api('createVolume', { body: { name: 'disk', size: GEOMETRY.sizeBytes } }).then(() => write('disk'));
  await api('snapshotVolume', { name: 'disk', body: { name: 'export' } });
  await propose({ type: 'label', id: record('export').id, labels: { [EXPORT_LABEL]: importer.node } });
  // Unlike this version, 0.4.0 leaves the label on a protected snapshot.
  await lose(() => propose({ type: 'protect', id: record('export').id, isProtected: true }), backup);
  expect(record('export')).not.toBeNull();
  expect((await adopt()).warnings).toMatchObject([{ name: 'export' }]);
  expect([record('export').labels, await read('export')]).toEqual([{}, DATA]);
});

it("protects a backup's snapshot, which may have been protected since, until the operator releases it", async () => {
  const { run, api, record, write, read, lose, adopt } = await setUp();
  const name = backupSnapshotName('disk', 'a'.repeat(16));
  await api('createVolume', { body: { name: 'disk', size: GEOMETRY.sizeBytes } }).then(() => write('disk'));
  await api('snapshotVolume', { name: 'disk', body: { name } });
  await lose(() => api('protectVolume', { name }));
  // A backup that finishes before the adoption releases the previous base in this way.
  await run.succeed(removeIfUnused(run.anyNode().services.cluster, record(name).id));
  expect(record(name)).not.toBeNull();
  expect((await adopt()).warnings).toMatchObject([{ name }]);
  expect(await read(name)).toEqual(DATA);
  await api('unprotectVolume', { name });
  await wait(run, 60);
  expect(record(name)).toBeNull();
});

it('clears the label that lets the CSI driver remove a new volume', async () => {
  const { api, record, lose, adopt } = await setUp();
  await api('createVolume', { body: { name: 'disk', size: 512, labels: { 'kubernetes/unfinished': '1' } } });
  await lose();
  await adopt();
  expect(record('disk').labels).toEqual({});
});

it('warns that a volume found by its log may be an unfinished import', async () => {
  const { write, beginImport, lose, adopt } = await setUp();
  await lose(() => beginImport('disk').then(() => write('disk')));
  expect((await adopt()).warnings).toMatchObject([{ name: 'found-1', reason: expect.stringContaining('import') }]);
});

it.each([
  ['missing', 1, [{ account: 'demo', name: 'anna' }]],
  ['missing', 2, [{ account: 'demo', name: 'anna' }]],
  ['late', 1, undefined],
])('reports the users that no backup confirms: %s backup, %i recoveries', async (backup, count, expected) => {
  const { propose, lose, adopt } = await setUp();
  const user = { account: 'demo', role: 'owner', keyHash: 'hash', changedAtMs: 0 } as const;
  const addUser = (name: string) => propose({ type: 'addUser', user: { ...user, name }, tokenSecret: 'f'.repeat(64) });
  await addUser('anna');
  await lose(() => propose({ type: 'removeUser', account: 'demo', name: 'anna' }), backup);
  if (count > 1) await lose();
  await addUser('new');
  expect((await adopt(true)).unconfirmedUsers).toEqual(expected);
});

it("does not advise to end the operator's own protection of a backup's snapshot", async () => {
  const { api, record, lose, adopt } = await setUp();
  const name = backupSnapshotName('disk', 'a'.repeat(16));
  await api('createVolume', { body: { name: 'disk', size: 512 } });
  await api('snapshotVolume', { name: 'disk', body: { name } });
  await api('protectVolume', { name });
  await lose();
  expect((await adopt()).warnings).toBeUndefined();
  expect([record(name).protected, record(name).labels]).toEqual([true, {}]);
});

it("below level 4, a backup's snapshot needs consent or an upgrade", async () => {
  const { run, api, record, lose, adopt } = await setUp(3);
  const name = backupSnapshotName('disk', 'a'.repeat(16));
  await api('createVolume', { body: { name: 'disk', size: 512 } });
  await lose(async () => {
    await raiseLevel(run, 4);
    await api('snapshotVolume', { name: 'disk', body: { name } });
  }, 'late');
  await expect(adopt()).rejects.toThrow(/may have been protected.*cluster upgrade --finish/);
  await raiseLevel(run, 4);
  expect((await adopt()).warnings).toMatchObject([{ name }]);
  expect(record(name).protected).toBe(true);
});
