/** Scheduled backups on a real node: groups, verification, and changes of the target. */
import { cpSync, existsSync, globSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { readManifest } from '../../../src/backup/manifest.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { finishedRun, runSchedule } from '../support/schedules.ts';
import { eventually } from '../support/wait.ts';

const cluster = shareCluster({ nodes: 1 });

async function setUp(name: string, volumes: Record<string, Record<string, string>>, settings = {}) {
  const tools = backupsAt(cluster().admin('n1'));
  const { api, path } = tools;
  const labels = { schedule: name };
  for (const [volume, own] of Object.entries(volumes)) {
    await api('createVolume', { body: { name: volume, size: 4 * MIB, labels: { ...labels, ...own } } });
    await tools.write(volume, 0, 2 * MIB);
  }
  await api('createSchedule', { body: { name, labels, cron: '@yearly', keep: 1, target: path, ...settings } });
  onTestFinished(async () => void (await api('removeSchedule', { name })));
  return {
    ...tools,
    run: () => runSchedule(api, name),
    list: async (target = path) => (await api('listBackups', { query: { target } })).backups,
    hasOneBase: (volume: string) =>
      eventually(`${volume} has one base`, async () => (await tools.snapshots(volume)).length === 1, 60_000),
    readBytes: async (volume: string) =>
      (await api('listJobs')).jobs.find(({ kind, target }) => kind === 'backup' && target?.startsWith(volume))!
        .progress!.done,
  };
}

daemonTest('a group is backed up from one snapshot, incrementally, and is repeated as a whole', async () => {
  const volumes = { data: { vm: '1' }, log: { vm: '1' }, single: {} };
  const { api, run, list, write, hash, path, hasOneBase, readBytes } = await setUp('groups', volumes, {
    groupBy: 'vm',
  });
  const byVolume = async () => Object.groupBy(await list(), ({ volume }) => volume);
  await run();
  await write('data', 0, 4096);
  // This fails the run, so that it can be repeated.
  await api('createVolume', {
    body: { name: 'extra', size: MIB, labels: { schedule: 'groups', 'archipelago/doubtful': 'x' } },
  });
  // The last complete run keeps its backups.
  expect(await run()).toMatchObject({ succeeded: 3, failed: 1, pruned: 0 });
  expect([await readBytes('data'), await readBytes('log')]).toEqual([4096, 0]);
  const groupJobs = async () => (await api('listJobs')).jobs.filter(({ kind }) => kind === 'backup-group');
  await expect.poll(groupJobs, { timeout: 60_000 }).toMatchObject([{ state: 'done' }, { state: 'done' }]);
  const before = await byVolume();
  rmSync(join(path, 'manifests', before['log']![1]!.id));
  await api('removeVolume', { name: 'extra' });
  await cluster().json('schedule', 'run', 'groups', '--failed');
  expect(await finishedRun(api, 'groups')).toMatchObject({ ok: true, succeeded: 3 });
  const { data, log, single } = await byVolume();
  const { id, group, snapshotAt } = data![0]!;
  expect(single).toEqual(before['single']!.slice(1));
  expect(data).toMatchObject([{ group: { members: 2 }, snapshotName: null }]);
  expect(log).toMatchObject([{ group, snapshotAt }]);
  expect(group).not.toEqual(before['data']![0]!.group);
  await api('restoreBackup', { body: { target: path, id, name: 'copy' } });
  expect(await hash('copy')).toBe(await hash('data'));
  const abandoned = await cluster()
    .admin('n1')
    .open('beginBackupGroup', { body: { volumes: ['data', 'log'] } });
  abandoned.close();
  await expect
    .poll(() => api('jobInfo', { id: abandoned.jobId! }), { timeout: 60_000 })
    .toMatchObject({ state: 'failed' });
  for (const volume in volumes) await hasOneBase(volume);
});

daemonTest('damage is a health finding, and fails the run, whose repeat repairs it', async () => {
  const { api, run, list, path, context } = await setUp('damage', { db: {} }, { verifyDays: 1, cron: '0 0 29 2 *' });
  const finding = async () => (await api('health')).findings.find(({ code }) => code === 'backup-damaged');
  await run();
  const { table } = (await readManifest(context.target, (await list())[0]!.id))!;
  const [file] = globSync(`${path}/chunks/*/${table.get(0)}.*`);
  writeFileSync(file!, readFileSync(file!).fill(0, 1000, 1006));
  expect(await run()).toMatchObject({
    ...{ ok: false, succeeded: 0, failed: 1, pruned: 0 },
    verification: { damagedChunks: 1, damagedBackups: 2, damagedVolumes: ['db'] },
  });
  await eventually('the finding appears', async () => (await finding()) !== undefined);
  expect((await finding())!.message).toContain(path);
  await cluster().json('schedule', 'run', 'damage', '--failed');
  expect(await finishedRun(api, 'damage')).toMatchObject({ ok: true, pruned: 2, verification: { damagedBackups: 0 } });
  await eventually('the finding clears', async () => (await finding()) === undefined);
  expect((await api('verifyBackups', { body: { target: path } })).ok).toBe(true);
});

daemonTest('a manual verification or removal updates the finding', async () => {
  const { api, run, list, path, context } = await setUp('manual', { mail: {}, news: {} });
  const damaged = async () => (await api('scheduleInfo', { name: 'manual' })).lastRun!.verification!.damagedVolumes;
  const hasFinding = async () => (await api('health')).findings.some(({ code }) => code === 'backup-damaged');
  await run();
  const copy = temporaryDirectory();
  cpSync(path, copy, { recursive: true });
  const ids = (await list()).sort((a, b) => a.volume.localeCompare(b.volume)).map(({ id }) => id);
  for (const id of ids) {
    const [file] = globSync(`${path}/chunks/*/${(await readManifest(context.target, id))!.table.get(0)}.*`);
    writeFileSync(file!, readFileSync(file!).fill(0, 1000, 1006));
  }
  await cluster().cli(['backup', 'verify', ids[0]!, '--from', path]);
  expect(await damaged()).toEqual(['mail']);
  await eventually('the finding appears', hasFinding);
  await api('verifyBackups', { body: { target: path, ids: [ids[1]!] } });
  // The intact copy has the same id, and a late report is about a previous target.
  await cluster().json('backup', 'verify', '--from', copy);
  const body = { targetId: 'other', damagedChunks: 0, damagedBackups: 0, damagedVolumes: [] };
  await api('reportBackupDamage', { name: 'manual', body });
  expect(await damaged()).toEqual(['mail', 'news']);
  await cluster().json('backup', 'rm', ids[0]!, '--from', path);
  expect(await damaged()).toEqual(['news']);
  await api('removeBackups', { body: { target: path, ids: [ids[1]!] } });
  await eventually('the finding clears', async () => !(await hasFinding()));
});

daemonTest('a moved target keeps its bases, and a new one releases them', async () => {
  const { api, run, list, path, hasOneBase, readBytes } = await setUp('moves', { web: {} });
  const [moved, fresh] = [join(temporaryDirectory(), 'moved'), temporaryDirectory()];
  await run();
  renameSync(path, moved);
  await api('updateSchedule', { name: 'moves', body: { target: moved } });
  expect(await run()).toMatchObject({ ok: true, pruned: 1 });
  expect(await readBytes('web')).toBe(0);
  expect(existsSync(path)).toBe(false);
  await api('updateSchedule', { name: 'moves', body: { target: fresh } });
  expect(await run()).toMatchObject({ ok: true, pruned: 0 });
  await hasOneBase('web');
  expect(await list(moved)).toHaveLength(1);
});
