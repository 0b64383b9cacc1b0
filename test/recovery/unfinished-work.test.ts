/** A recovery from a state with unfinished or temporary records, which the lost history has made permanent. */
import { expect, it } from 'vitest';
import { recoverNode } from '../../chaos/sim/model/cluster/recovery.ts';
import { wait } from '../../chaos/sim/model/operations/maintenance.ts';
import { backupSnapshotName, EXPORT_LABEL } from '../../src/base/index.ts';
import { doubtOf } from '../../src/registry/index.ts';
import { removeIfUnused } from '../../src/services/backups/sweeper.ts';
import { NOON } from '../registry/harness.ts';
import { DATA, GEOMETRY, setUp } from './lost-node.ts';

it.each([
  ['stale', 1],
  ['missing', 1],
  ['stale', 2],
])('keeps an unfinished import as doubtful: %s backup, %i recoveries', async (backup, count) => {
  const { api, propose, record, write, read, beginImport, lose, adopt } = await setUp();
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
  // A snapshot that 0.4.0 has protected still has the label.
  await lose(() => propose({ type: 'protect', id: record('export').id, isProtected: true }), backup);
  expect(record('export')).not.toBeNull();
  expect((await adopt()).warnings).toMatchObject([{ name: 'export' }]);
  expect([record('export').labels, await read('export')]).toEqual([{}, DATA]);
});

it("protects a backup's snapshot, which may have been protected since, until the operator releases it", async () => {
  const { run, api, record, write, read, takeAsBackup, lose, adopt } = await setUp();
  const name = backupSnapshotName('disk', 'a'.repeat(16));
  await api('createVolume', { body: { name: 'disk', size: GEOMETRY.sizeBytes } }).then(() => write('disk'));
  await takeAsBackup(name);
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
  const { api, record, takeAsBackup, lose, adopt } = await setUp();
  const name = backupSnapshotName('disk', 'a'.repeat(16));
  await api('createVolume', { body: { name: 'disk', size: 512 } });
  await takeAsBackup(name);
  await api('protectVolume', { name });
  await lose();
  expect((await adopt()).warnings).toBeUndefined();
  expect([record(name).protected, record(name).labels]).toEqual([true, {}]);
});

it('`gc unprotect` does not undo a protection that overtakes it', async () => {
  const { run, api, record, takeAsBackup, lose, adopt } = await setUp();
  const kept = backupSnapshotName('disk', 'a'.repeat(16));
  const released = backupSnapshotName('disk', 'b'.repeat(16));
  await api('createVolume', { body: { name: 'disk', size: 512 } });
  for (const name of [kept, released]) await takeAsBackup(name);
  await lose();
  await adopt();
  const { admin, services } = run.anyNode();
  const propose = services.cluster.propose.bind(services.cluster);
  services.cluster.propose = async (command) => {
    if ('id' in command && command.id === record(kept).id) {
      services.cluster.propose = propose;
      await admin.request('protectVolume', { name: kept });
    }
    return propose(command);
  };
  expect((await api('unprotectRecovered')).unprotected).toMatchObject([{ name: released }]);
  await wait(run, 60);
  expect([record(kept).protected, record(released)]).toEqual([true, null]);
});

it('`gc unprotect` continues if a removal overtakes it', async () => {
  const { run, api, record, takeAsBackup, lose, adopt } = await setUp();
  const removed = backupSnapshotName('disk', 'a'.repeat(16));
  const released = backupSnapshotName('disk', 'b'.repeat(16));
  await api('createVolume', { body: { name: 'disk', size: 512 } });
  for (const name of [removed, released]) await takeAsBackup(name);
  await lose();
  await adopt();
  const { admin, services } = run.anyNode();
  const propose = services.cluster.propose.bind(services.cluster);
  services.cluster.propose = async (command) => {
    if ('id' in command && command.id === record(removed).id) {
      services.cluster.propose = propose;
      await admin.request('unprotectVolume', { name: removed });
      await admin.request('removeVolume', { name: removed });
    }
    return propose(command);
  };
  expect((await api('unprotectRecovered')).unprotected).toMatchObject([{ name: released }]);
});
