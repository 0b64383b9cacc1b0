/** A first copy and a verification that each take many intervals of their schedule. */
import { basename, join } from 'node:path';
import { expect, it } from 'vitest';
import { previousRelease } from '../../../chaos/process/released.ts';
import { listHeaders } from '../../../src/backup/history/list.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { listRuns } from '../../../src/backup/site/runs.ts';
import { backupsAt, MIB } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { LAUNCHER } from '../support/processes.ts';
import { runSchedule } from '../support/schedules.ts';
import { follow, MIRROR } from '../support/standby.ts';

const CRON = '*/5 * * * * *';
const LARGE_MIB = 50;
const SOON = { timeout: 180_000, interval: 250 };
const TIMEOUT = { timeout: 480_000 };

async function startSites(launcher = LAUNCHER) {
  const [cluster, second] = await Promise.all([startCluster({ nodes: 1 }), startCluster({ nodes: 1, launcher })]);
  const primary = backupsAt(cluster.admin('n1'));
  const { api, write, context } = primary;
  return {
    ...{ cluster, second, primary, standby: backupsAt(second.admin('n1')) },
    info: () => api('scheduleInfo', { name: MIRROR }),
    async create(name: string, mib: number, labels = {}) {
      await api('createVolume', { body: { name, size: mib * MIB } });
      for (let offset = 0; offset < mib * MIB; offset += MIB) await write(name, offset, MIB);
      await api('labelVolume', { name, body: { site: MIRROR, ...labels } });
    },
    /** Changes `web` after each of its backups, until `isOver`. Returns their number, and prints the longest lag. */
    async watchBackups(isOver: () => Promise<boolean>) {
      const times = new Set<number>();
      let lagMs = 0;
      const check = async () => {
        const newest = (await listHeaders(context)).headers.findLast(({ volume }) => volume === 'web')!;
        const atMs = Date.parse(newest.snapshotAt);
        if (times.size > 0) lagMs = Math.max(lagMs, Date.now() - Math.max(...times));
        if (!times.has(atMs)) await write('web', 0, 4096);
        times.add(atMs);
        return isOver();
      };
      const startedMs = Date.now();
      await expect.poll(check, SOON).toBe(true);
      console.log(`${times.size} backups in ${Date.now() - startedMs} ms, with a longest lag of ${lagMs} ms`);
      return times.size;
    },
  };
}

it.for(['this', 'the previous'])('omits a slow group, with a standby of %s version', TIMEOUT, async (version) => {
  const root = version === 'this' ? null : await previousRelease();
  const sites = await startSites(root === null ? undefined : join(root, 'bin', basename(LAUNCHER)));
  const { cluster, second, primary, standby, info, create } = sites;
  const { api, context } = primary;
  await create('web', 1);
  await create('db-data', 1, { vm: 'db' });
  const settings = { groupBy: 'vm', keep: 2, bytesPerSecond: MIB, target: primary.path };
  await api('createSchedule', { body: { name: MIRROR, labels: { site: MIRROR }, cron: CRON, ...settings } });
  await expect.poll(async () => (await info()).lastSuccessAt, SOON).not.toBeNull();
  await follow(second, primary.path);
  const earlierData = await primary.hash('db-data');

  await create('db-log', LARGE_MIB, { vm: 'db' });
  const hasBackup = async () => (await listHeaders(context)).headers.some(({ volume }) => volume === 'db-log');
  const backups = sites.watchBackups(hasBackup);
  // The run in which the transfer has begun is pruned meanwhile.
  const omitting = new Set<string>();
  const countOmitting = async () => {
    const { lastRun } = await info();
    if (lastRun!.busy?.groups.some(({ label }) => label === 'vm=db')) omitting.add(lastRun!.startedAt);
    return omitting.size;
  };
  await expect.poll(countOmitting, SOON).toBeGreaterThanOrEqual(3);
  const finding = async () => (await api('health')).findings.find(({ code }) => code === 'schedule-slow')?.message;
  await expect.poll(finding, SOON).toContain('vm=db (db-log, db-data)');
  const unprotected = await api('listVolumes', { query: { without: 'schedule', label: `site=${MIRROR}` } });
  expect(unprotected.map(({ name }) => name).sort()).toEqual(['db-data', 'db-log']);
  await primary.write('db-data', 0, 4096);
  const run = (await listRuns(context)).runs.findLast(({ finishedAt }) => finishedAt !== null)!;
  expect(run).toMatchObject({ isComplete: false, volumes: 3, backups: 1, busyVolumes: 2 });
  const restore = await restoreSite({ all: true, run: run.id, dryRun: true }, { ...context, ...clientOf(standby) });
  expect(restore).toMatchObject({ ok: false, failures: ["volume 'db-log' has no finished backup"] });
  const status = await standby.api('syncStandby').then(() => standby.api('standbyStatus'));
  expect(status.volumes.map(({ name }) => name).sort()).toEqual(['db-data', 'web']);
  expect(omitting).not.toContain(status.appliedRunAt);
  const promotion = standby.api('promoteStandby', { body: { run: run.id, dryRun: true } });
  await expect(promotion).rejects.toMatchObject({ code: 'conflict' });
  expect(await standby.hash(`id:${(await replicaOf('db-data')).id}`)).toBe(earlierData);
  expect(await backups).toBeGreaterThanOrEqual(4);

  await expect.poll(async () => (await info()).lastRun!.ok, SOON).toBe(true);
  await api('updateSchedule', { name: MIRROR, body: { cron: '@yearly' } });
  await expect.poll(async () => (await info()).runningSince, SOON).toBeNull();
  await cluster.json('schedule', 'run', MIRROR);
  await second.json('standby', 'sync');
  await second.json('standby', 'promote', '--yes', '--run', (await listRuns(context)).runs.at(-1)!.id);
  for (const name of ['web', 'db-data', 'db-log']) expect(await standby.hash(name)).toBe(await primary.hash(name));

  async function replicaOf(name: string) {
    return (await standby.api('listVolumes', { query: { search: `${name}@standby-` } }))[0]!;
  }
});

const clientOf = ({ context: { client } }: ReturnType<typeof backupsAt>) => ({ client });

it('ends the last run of a planned switch, and later ones, during a verification', TIMEOUT, async () => {
  const { second, primary, info, create, watchBackups } = await startSites();
  const { api, path: target } = primary;
  await create('web', 1);
  await create('archive', LARGE_MIB);
  // Each run of a yearly schedule reads all chunks.
  await api('createSchedule', { body: { name: MIRROR, labels: { site: MIRROR }, cron: '@yearly', keep: 2, target } });
  await runSchedule(api, MIRROR);
  await follow(second, target);
  await api('updateSchedule', { name: MIRROR, body: { bytesPerSecond: MIB } });
  const { startedAt, ok } = await runSchedule(api, MIRROR);
  expect([ok, (await info()).unfinishedSweep]).toEqual([true, { startedAt, errors: [] }]);

  await api('updateSchedule', { name: MIRROR, body: { cron: CRON } });
  expect(await watchBackups(async () => (await info()).unfinishedSweep === undefined)).toBeGreaterThanOrEqual(4);
  await api('pauseSchedule', { name: MIRROR });
  const { verification } = (await info()).lastRun!;
  expect(verification).toMatchObject({ at: startedAt, damagedBackups: 0 });
  expect(verification!.chunks).toBeGreaterThan(LARGE_MIB);
});

it('updates the other groups while a first copy takes six intervals at the standby', TIMEOUT, async () => {
  const { second, primary, standby, info, create } = await startSites();
  const { api, path: target } = primary;
  // The standby looks for new runs at this interval.
  const intervalSeconds = 20;
  await create('web', 1);
  const cron = `*/${intervalSeconds} * * * * *`;
  await api('createSchedule', { body: { name: MIRROR, labels: { site: MIRROR }, cron, keep: 2, target } });
  await expect.poll(async () => (await info()).lastSuccessAt, SOON).not.toBeNull();
  await follow(second, target);
  const bytesPerSecond = Math.floor((LARGE_MIB * MIB) / (6 * intervalSeconds));
  await standby.api('followStandby', { body: { target, schedule: MIRROR, bytesPerSecond } });

  await create('large', LARGE_MIB);
  const times = new Set<string>();
  const startedMs = Date.now();
  let lagMs = 0;
  const hasCopy = async () => {
    await primary.write('web', 0, 4096);
    const { volumes } = await standby.api('standbyStatus');
    const { snapshotAt } = volumes.find(({ name }) => name === 'web')!;
    times.add(snapshotAt);
    lagMs = Math.max(lagMs, Date.now() - Date.parse(snapshotAt));
    return volumes.length === 2;
  };
  await expect.poll(hasCopy, { timeout: 400_000, interval: 1000 }).toBe(true);
  console.log(`${times.size} replicas in ${Date.now() - startedMs} ms, with a longest lag of ${lagMs} ms`);
  expect(times.size).toBeGreaterThanOrEqual(4);
});
