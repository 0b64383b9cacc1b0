/** The order of backups after wrong clocks and a rollback, also with the previous release. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { createBackup } from '../../../src/backup/create/create.ts';
import { restoreBackup } from '../../../src/backup/restore.ts';
import { createSiteBackup } from '../../../src/backup/site/create.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { listRuns } from '../../../src/backup/site/runs.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { backupsAt } from '../support/backups.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { LAUNCHER, run } from '../support/processes.ts';
import { finishedRun, runSchedule } from '../support/schedules.ts';
import { eventually } from '../support/wait.ts';

const A_YEAR_AHEAD = encodeURIComponent('const { now } = Date; Date.now = () => now() + 365 * 864e5');

daemonTest('a run from the future by the previous release neither wins nor stays', async () => {
  const released = await previousLauncher();
  const cluster = await startCluster({ nodes: 1, launcher: released });
  const { api, path, context, fill, write, hash } = backupsAt(cluster.admin('n1'));
  const restart = async (launcher: string, surroundings: string[]) => {
    await cluster.terminate('n1');
    cluster.launcher = launcher;
    cluster.surroundings.set('n1', surroundings);
    await cluster.start('n1');
    await cluster.ready('n1');
  };
  const runs = async () => (await listRuns(context)).runs;
  // Each change of the clock makes a run due.
  const awaitRuns = async (count: number) => {
    await eventually(`the target has ${count} runs`, async () => (await runs()).length >= count, 180_000);
    expect(await finishedRun(api, 's')).toMatchObject({ ok: true });
  };
  await fill('disk');
  const cron = `0 0 1 ${((new Date().getUTCMonth() + 6) % 12) + 1} *`;
  await api('createSchedule', { body: { name: 's', all: true, cron, keep: 2, target: path } });
  await restart(released, ['env', `NODE_OPTIONS=--import=data:text/javascript,${A_YEAR_AHEAD}`]);
  await awaitRuns(1);
  await write('disk', 0, 4096);
  // This version's client, with the older node.
  const manual = await createSiteBackup({}, context);
  await write('disk', 0, 4096);
  await restart(LAUNCHER, []);
  await awaitRuns(3);
  const [future, , present] = await runs();
  expect(future!.startedAt > present!.startedAt).toBe(true);
  expect((await restoreSite({ all: true, dryRun: true }, context)).run).toEqual(present);
  const { backup } = await restoreBackup({ id: 'latest:disk', name: 'copy' }, context);
  expect(await hash('copy')).toBe(await hash('disk'));
  await runSchedule(api, 's');
  expect((await runs()).map(({ id }) => id)).toEqual([manual.run!.id, present!.id, expect.any(String)]);

  cluster.launcher = released;
  const older = (...args: string[]) => cluster.json('backup', ...args, '--from', path);
  await older('rm', manual.run!.id);
  expect(await older('verify')).toMatchObject({ ok: true });
  expect(await older('restore', '--all', '--dry-run')).toMatchObject({ ok: true, run: (await runs())[1] });
  await older('restore', backup, 'by-release');
  expect(await hash('by-release')).toBe(await hash('disk'));
});

daemonTest('the backups of a cluster whose disks were rolled back follow those of its lost history', async () => {
  const cluster = await startCluster({ nodes: 1, store: 'file' });
  const { context, fill } = backupsAt(cluster.admin('n1'));
  const saved = join(temporaryDirectory(), 'cluster');
  const copy = async (from: string, to: string) => {
    await cluster.down();
    rmSync(to, { recursive: true, force: true });
    await run('cp', ['-a', from, to]);
    await cluster.up();
  };
  const backUpDisk = () => createBackup({ volume: 'disk' }, context);
  const backUpSite = async () => (await createSiteBackup({}, context)).backups.find(({ volume }) => volume === 'disk')!;
  await fill('disk');
  await copy(cluster.directory, saved);
  // The lost history leaves ids unused, so that no reused id reveals the rollback.
  for (const name of 'abc') await fill(name);
  await backUpDisk();
  for (const backUp of [backUpDisk, backUpSite]) {
    await copy(saved, cluster.directory);
    const { id } = await backUp();
    expect(await restoreBackup({ id: 'latest:disk', name: 'copy' }, context)).toMatchObject({ backup: id });
  }
});
