/** Schedules and the backup operations of the admin API, on one real node. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ScheduleView } from '../../../src/api/admin.ts';
import { longOnly } from '../../support/long-only.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { runSchedule } from '../support/schedules.ts';
import { eventually } from '../support/wait.ts';

const cluster = shareCluster({ nodes: 1 });
const admin = () => cluster().admin('n1');

daemonTest('a snapshot schedule runs by itself, prunes, and has events', async () => {
  const { request } = admin();
  await request('createVolume', { body: { name: 'web', size: 1 << 20, labels: { tier: 'gold' } } });
  const options = ['--label', 'tier=gold', '--cron', '* * * * * *', '--keep', '1'];
  expect(await cluster().json('schedule', 'create', 'often', ...options)).toMatchObject({ volumes: 1, target: null });
  await eventually('a run prunes', async () => (await request('listSchedules'))[0]?.lastRun?.pruned === 1);
  await cluster().json('schedule', 'rm', 'often');
  const { events } = await request('listEvents');
  expect(events.map(({ message }) => message)).toContain('Schedule often created 1 snapshot and pruned 1');
  expect(await request('listSchedules')).toEqual([]);
});

longOnly(daemonTest)(
  'a backup schedule prunes only its own backups, and writes nothing while its mount is missing',
  async () => {
    const { request } = admin();
    const directory = temporaryDirectory();
    const [target, image, copy] = ['target', 'image', 'copy'].map((name) => join(directory, name)) as [
      string,
      string,
      string,
    ];
    writeFileSync(image, randomBytes(1 << 20));
    await cluster().json('volume', 'import', '--format', 'raw', image, 'db');
    await request('labelVolume', { name: 'db', body: { backup: 'yes' } });
    const manual = await request('createBackup', { body: { volume: 'db', target } });
    const options = ['--label', 'backup=yes', '--cron', '@yearly', '--keep', '1', '--to', target];
    await cluster().json('schedule', 'create', 'nightly', ...options);
    expect(await runSchedule(request, 'nightly')).toMatchObject({ ok: true, succeeded: 1, pruned: 0 });
    const second = await runSchedule(request, 'nightly');
    expect(second).toMatchObject({ ok: true, succeeded: 1, pruned: 1 });
    const { backups } = await request('listBackups', { query: { target } });
    expect(backups).toMatchObject([{ id: manual.id }, { schedule: { name: 'nightly', run: second.startedAt } }]);
    await request('restoreBackup', { body: { target, id: backups[1]!.id, name: 'restored' } });
    await cluster().json('volume', 'export', '--format', 'raw', 'restored', copy);
    expect(readFileSync(copy).equals(readFileSync(image))).toBe(true);

    renameSync(target, `${target}.away`);
    mkdirSync(target);
    const { status, stdout } = await cluster().cli(['schedule', 'run', 'nightly']);
    expect(status).toBe(1);
    expect(JSON.parse(stdout) as ScheduleView).toMatchObject({
      lastSuccessAt: second.finishedAt,
      lastRun: { failures: [{ error: { message: `node n1: the target ${target} is missing or empty` } }] },
    });
    expect(readdirSync(target)).toEqual([]);
  },
);

daemonTest('credentials in a target reach neither the response nor the log', async () => {
  const { request } = admin();
  for (const target of ['s3://KEY:top/SECRET@bucket/x', 's3://bucket/x?key=SECRET', 'KEY:SECRET@bucket']) {
    const body = { name: 'leak', labels: { a: 'b' }, cron: '@yearly', keep: 1, target };
    const refusal = { code: 'invalid-argument', message: expect.not.stringContaining('SECRET') };
    await expect(request('createSchedule', { body })).rejects.toMatchObject(refusal);
    await expect(request('verifyBackups', { body: { target } })).rejects.toMatchObject(refusal);
    await expect(request('listBackups', { query: { target } })).rejects.toMatchObject(refusal);
  }
  expect(JSON.stringify(await request('listJobs'))).not.toContain('SECRET');
  const log = () => readFileSync(join(cluster().directory, 'n1', 'node.log'), 'utf8');
  await eventually('the requests are logged', () => log().split('/v1/backups/verify').length > 3);
  expect(log()).not.toContain('SECRET');
});
