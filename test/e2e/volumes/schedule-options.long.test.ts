/** The options of schedules, through the CLI. */
import { existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import type { ScheduleDetails } from '../../../src/api/admin.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { runToEnd } from '../support/processes.ts';

/** Returns a function that runs `schedule …` of this version, and resolves to all that it prints. */
const scheduleCli =
  (cluster: Cluster) =>
  async (line: string, ...more: string[]) => {
    const args = [LAUNCHER, 'schedule', ...line.split(' '), ...more];
    const { stdout, stderr } = await runToEnd(process.execPath, [...args, '--socket', cluster.node('n1').adminSocket]);
    return stdout + stderr;
  };

daemonTest('every option can be set, survives a recovery, and can be cleared', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const schedule = scheduleCli(cluster);
  const info = () => cluster.json<ScheduleDetails>('schedule', 'info', 's');
  const target = join(temporaryDirectory(), 'target');
  const options = {
    'time-zone': 'Asia/Tokyo',
    'group-by': 'vm',
    'keep-daily': '7',
    'keep-weekly': '4',
    'keep-monthly': '6',
    'keep-removed': '2w',
    parallel: '3',
    bandwidth: '1.5G',
    'chunk-size': '64KiB',
    'verify-every': 'off',
    to: target,
  };
  const flags = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
  await schedule('create s --paused --label a=b --cron @yearly --keep 1');
  const { forecast: _, ...plain } = await info();
  expect(await schedule('create s --all --cron @yearly', ...flags)).toContain('already exists');
  expect(await schedule('update s --no-keep --to', target)).toContain('needs a retention');
  expect(await schedule('update s --bandwidth 20MB --to', target)).toContain('write 20MiB');
  expect(existsSync(target)).toBe(false);
  expect(await schedule('update s --all --no-keep --cron', ' 30\t2 * * * ', ...flags)).toMatch(
    /every day.*7 daily, 4 weekly and 6 monthly backups.*about 6 months/s,
  );

  await cluster.kill('n1');
  await cluster.json('node', 'recover', '--config', join(cluster.directory, 'n1/node.toml'), '--i-accept-loss');
  await cluster.up();
  await cluster.json('gc', 'adopt');
  const numbers = { keepRemovedDays: 14, parallel: 3, bytesPerSecond: 3 << 29, chunkBytes: 65_536, verifyDays: 0 };
  expect(await info()).toMatchObject({ ...numbers, all: true, groupBy: 'vm', keep: null, target, paused: true });
  expect(await schedule('info s')).toContain('until `schedule update --keep-daily 7 --keep-weekly 4 --keep-monthly 6`');
  expect(await schedule('resume s')).toContain('backup confirm');
  await cluster.json('backup', 'confirm');
  expect(await schedule('resume s')).toContain('T02:30:00+09:00');
  await schedule('pause s');
  await schedule('update s --label a=b --cron @yearly --keep 1', ...Object.keys(options).map((name) => `--no-${name}`));
  expect(await info()).toMatchObject(plain);
});

daemonTest('a schedule prunes a target that has moved, and leaves a replaced one alone', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const schedule = scheduleCli(cluster);
  const { request } = cluster.admin('n1');
  const directory = temporaryDirectory();
  const [first, moved, other] = [join(directory, 'first'), join(directory, 'moved'), join(directory, 'other')];
  const backupsIn = async (target: string) => (await request('listBackups', { query: { target } })).backups;
  await request('createVolume', { body: { name: 'disk', size: 1 << 20, labels: { a: 'b' } } });
  await schedule('create s --label a=b --cron @yearly --keep 1 --to', first);
  expect(await schedule('run s')).toContain('Created 1 backup and pruned 0');
  renameSync(first, moved);
  expect(await schedule('update s --to', moved)).toContain('still pruned');
  expect(await schedule('run s')).toContain('Created 1 backup and pruned 1');
  const kept = await backupsIn(moved);
  expect(await schedule('update s --to', other)).toContain('no longer pruned');
  expect(await schedule('run s')).toContain('Created 1 backup and pruned 0');
  expect(await backupsIn(moved)).toEqual(kept);
  expect(await schedule('run s --failed')).toContain('no failed run');
  rmSync(other, { recursive: true });
  expect(await schedule('update s --to', other)).toContain('backup init');
});

daemonTest('a schedule fails for a disk that may belong to the VM of either of two accounts', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const schedule = scheduleCli(cluster);
  const account = 'archipelago/account';
  const volumes = {
    root: { vm: 'web', [account]: 'anna' },
    other: { vm: 'web', [account]: 'ben' },
    data: { vm: 'web' },
  };
  for (const [name, labels] of Object.entries(volumes))
    await cluster.admin('n1').request('createVolume', { body: { name, size: 4096, labels } });
  for (const line of ['create s --all --group-by vm --cron @yearly --keep 1', 'update s --keep 2', 'info s'])
    expect(await schedule(line)).toMatch(/warning: runs fail, .* 'vm': 'data'; run `archipelago volume label/);
  expect(await schedule('run s')).toMatch(/error: .* 'vm': 'data'/s);
  await cluster.json('volume', 'label', 'data', `${account}=anna`);
  expect(await schedule('run s')).not.toContain('error');
  expect(await schedule('info s')).not.toContain('warning');
});
