/** Backups of real volumes, to a directory and to the cluster's own S3 gateway. */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect } from 'vitest';
import { releaseBases } from '../../../src/backup/create/bases.ts';
import { createBackup } from '../../../src/backup/create/create.ts';
import { listBackups } from '../../../src/backup/history/list.ts';
import { encodeManifest, readManifest } from '../../../src/backup/manifest.ts';
import { removeBackups } from '../../../src/backup/prune/remove.ts';
import { restoreBackup } from '../../../src/backup/restore.ts';
import { withTarget } from '../../../src/backup/target/target.ts';
import { expectTargetContract } from '../../contract/backup-target.ts';
import { waitFor } from '../../support/wait.ts';
import { ROOT } from '../../tiers.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { s3Account } from '../support/s3.ts';

const cluster = shareCluster({ nodes: 1, isEncrypted: false });
const start = () => backupsAt(cluster().admin('n1'));

daemonTest('reads only the changes, across trims, resizes, a revert and a rename', async () => {
  const { api, fill, write, withDisk, roundTrip, snapshots } = start();
  const name = 'a';
  const resize = (size: number) => api('resizeVolume', { name, body: { size, shrink: true } });
  const incremental = async () => expect(await roundTrip(name)).toMatchObject({ base: expect.any(String) });
  await fill(name);
  const first = await roundTrip(name);
  expect(first).toMatchObject({ base: null, dataBytes: 6 * MIB, warnings: [] });
  expect(await roundTrip(name)).toMatchObject({ base: first.id, readBytes: 0 });
  await api('snapshotVolume', { name, body: { name: 'a@early' } });
  await write(name, MIB + 512, 4096);
  const third = await roundTrip(name);
  expect(third.readBytes).toBeLessThanOrEqual(4 * MIB);
  expect(third.transferredBytes).toBeLessThan(1.1 * MIB);
  await withDisk(name, (disk) => disk.zero(0, 4 * MIB + 8192));
  await incremental();
  await resize(5 * MIB + 512);
  await resize(12 * MIB);
  await incremental();
  for (const size of [4.5 * MIB, 9 * MIB + 512, 16 * MIB]) {
    await resize(size);
    await incremental();
    await write(name, size - 512, 512);
    await incremental();
  }
  await api('revertVolume', { name, body: { snapshot: 'a@early' } });
  expect((await roundTrip(name)).transferredBytes).toBeLessThan(0.1 * MIB);
  expect(await snapshots(name)).toHaveLength(1);
  const long = 'ü'.repeat(127);
  await api('renameVolume', { name, body: { name: long } });
  expect(await roundTrip(long)).toMatchObject({ volume: long, readBytes: 0 });
  expect(await snapshots(name)).toEqual([]);
});

daemonTest('reads everything unless the base and its manifest exist and match', async () => {
  const { api, context, fill, write, roundTrip, snapshots } = start();
  const full = async () => {
    await write('b', 0, 512);
    const { id, base } = await roundTrip('b');
    expect(base).toBeNull();
    return id;
  };
  await fill('b', { blockSize: MIB / 2 });
  const first = await full();
  await api('removeVolume', { name: (await snapshots('b'))[0]!.name });
  await removeBackups([await full()], context);
  await full();
  const { name, labels } = (await snapshots('b'))[0]!;
  await api('labelVolume', { name, body: { [Object.keys(labels)[0]!]: first } });
  let id = await full();
  const snapshotAt = '2020-01-01T00:00:00Z';
  for (const change of [{ clusterId: 'other' }, { snapshotId: '9999' }, { snapshotRoot: null }, { snapshotAt }]) {
    const { header, table } = (await readManifest(context.target, id))!;
    await context.target.write(`manifests/${id}`, encodeManifest({ header: { ...header, ...change }, table }));
    id = await full();
  }
  await context.target.write(`manifests/${id}`, Buffer.from('damaged'));
  const warnings = [expect.stringContaining(id)];
  expect(await roundTrip('b')).toMatchObject({ base: null, warnings });
  expect(await createBackup({ volume: 'b', full: true }, context)).toMatchObject({ readBytes: 6 * MIB });
  expect(await snapshots('b')).toHaveLength(1);
});

daemonTest("keeps one base per target until the volume is removed, and never removes a user's snapshot", async () => {
  const { api, fill, write, roundTrip, snapshots } = start();
  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  await fill('c', { blockSize: MIB });
  for (const [name, readBytes] of [['c@1', 6 * MIB] as const, ['c@2', MIB] as const]) {
    await api('snapshotVolume', { name: 'c', body: { name } });
    await write('c', 0, MIB);
    expect(await roundTrip(name)).toMatchObject({ volume: 'c', readBytes });
  }
  const [{ id }] = await Promise.all([roundTrip('c'), roundTrip('c'), start().roundTrip('c')]);
  await waitFor(async () => expect(await snapshots('c')).toHaveLength(2));
  expect((await api('listEvents')).events).toContainEqual(
    expect.objectContaining({ type: 'volume.backedUp', backup: id }),
  );
  await api('removeVolume', { name: 'c' });
  await waitFor(async () => expect(await snapshots('c')).toEqual([]));
  expect(await api('listVolumes', { query: { search: 'c@' } })).toHaveLength(2);
  expect(await api('emptyTrash')).toEqual({ purged: 1 });
});

daemonTest('leaves no backup, snapshot or volume when a job is cancelled', async () => {
  const { api, context, fill, roundTrip, snapshots, stalling } = start();
  await fill('d');
  const { id } = await roundTrip('d');
  const operations = {
    backup: (stalled: typeof context) => createBackup({ volume: 'd' }, stalled),
    restore: (stalled: typeof context) => restoreBackup({ id, name: 'half' }, stalled),
  };
  for (const [kind, operation] of Object.entries(operations)) {
    const stall = stalling();
    const result = operation(stall.context).catch((error: unknown) => error);
    await stall.reached;
    expect(await api('listVolumes', { query: { search: 'half' } })).toEqual([]);
    const job = (await api('listJobs')).jobs.find((each) => each.kind === kind && each.state === 'running')!;
    await waitFor(async () => expect(await api('cancelJob', job)).toMatchObject({ state: 'cancelled' }));
    stall.resume();
    expect(await result).toMatchObject({ code: 'cancelled' });
  }
  expect(await snapshots('d')).toHaveLength(1);
  expect((await listBackups(context)).backups).toHaveLength(1);
  await operations.restore(context);
  await expect(operations.restore(context)).rejects.toMatchObject({ code: 'exists' });
});

daemonTest('ends the record of a removed backup even if the pruning is interrupted', async () => {
  const { api, context, fill } = start();
  await fill('pruned');
  const { id } = await createBackup({ volume: 'pruned' }, context);
  const withoutBackup = () => api('countVolumes', { query: { search: 'pruned', without: 'backup' } });
  const warnings = await releaseBases([id], { ...context, signal: AbortSignal.abort() });
  expect(warnings).toEqual([expect.stringContaining('may show a removed backup')]);
  expect(await withoutBackup()).toEqual({ total: 0 });
  const interrupt = new AbortController();
  const onRemoved = (ids: readonly string[]) => releaseBases(ids, context).finally(() => interrupt.abort());
  await expect(removeBackups([id], { ...context, signal: interrupt.signal }, { onRemoved })).rejects.toThrow();
  expect(await withoutBackup()).toEqual({ total: 1 });
});

daemonTest('names a damaged chunk, fails the restore, and sends the chunk again', async () => {
  const { api, path, context, fill, roundTrip } = start();
  await fill('e');
  const { id } = await roundTrip('e');
  const chunk = globSync(`${path}/chunks/*/*`)[0]!;
  writeFileSync(chunk, readFileSync(chunk).fill(0, 1000, 1016));
  const named = expect.stringContaining(basename(chunk));
  const restore = () => restoreBackup({ id, name: 'repaired' }, context);
  await expect(restore()).rejects.toMatchObject({ code: 'corrupt', message: named });
  await expect(api('volumeInfo', { name: 'repaired' })).rejects.toMatchObject({ code: 'not-found' });
  const verified = await cluster().cli(['backup', 'verify', '--from', path]);
  expect([verified.status, verified.stdout]).toEqual([1, named]);
  expect(await roundTrip('e')).toMatchObject({ readBytes: MIB });
  await restore();
});

daemonTest('uses a bucket with the AWS settings of the user, and shows nothing to tenants', async () => {
  const { api, context, fill, hash, snapshots } = start();
  const { run, sdk, endpoint, user } = await s3Account(cluster(), 'anna');
  await sdk.createBucket({ Bucket: 'vault' });
  const credentials = { accessKeyId: user.s3.accessKey, secretAccessKey: user.s3.secretKey };
  await withTarget('s3://vault', { ...context, s3: { endpoint, credentials } }, expectTargetContract);
  const target = 's3://vault/a b+ü&c';
  const socket = ['--socket', cluster().node('n1').adminSocket];
  const backup = async (...args: string[]) =>
    JSON.parse(await run(process.execPath, join(ROOT, 'bin/archipelago.js'), 'backup', ...args, '--json'));
  await fill('f', { account: 'anna' });
  await expect(backup('create', 'f', '--to', target, ...socket)).rejects.toThrow();
  await backup('init', target);
  const { id } = await backup('create', 'f', '--to', target, ...socket);
  // As it is for a moment after the snapshot was taken.
  await api('labelVolume', { name: (await snapshots('f'))[0]!.name, body: { 'archipelago/account': 'anna' } });
  await api('snapshotVolume', { name: 'f', body: { name: 'f@shown' } });
  expect((await sdk.listObjectsV2({ Bucket: 'snapshots' })).Contents).toMatchObject([{ Key: 'f@shown' }]);
  expect(await backup('ls', '--from', target)).toMatchObject([{ id, volume: 'f' }]);
  expect((await backup('restore', id, 'plain', '--from', target, ...socket)).labels).toEqual({});
  const owned = await backup('restore', id, 'owned', '--account', 'bob', '--from', target, ...socket);
  expect(owned.labels).toEqual({ 'archipelago/account': 'bob' });
  expect(await hash('plain')).toBe(await hash('f'));
  expect(await backup('rm', id, '--from', target)).toMatchObject({ removed: [id], removedChunks: 6 });
});
