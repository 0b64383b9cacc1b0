/** This version and 0.5.0, which writes no MACs for key slots, take turns on one encrypted target. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, it } from 'vitest';
import { earlierVersion } from '../../../chaos/process/released.ts';
import { LAUNCHER, run } from '../support/processes.ts';
import { newTarget, startSite } from '../support/site.ts';

it('keeps taking backups after a key change by 0.5.0, and reports the slot until the key has opened it', async () => {
  const released = join(await earlierVersion(5), 'bin', basename(LAUNCHER));
  const location = newTarget('encrypted');
  const { target, keyFile } = location;
  const { cluster, api, fill, hash } = await startSite(location);
  const environment = { ARCHIPELAGO_SOCKET: cluster.node('n1').adminSocket };
  const key = ['--key-file', keyFile!];
  const older = async (...args: string[]) =>
    JSON.parse(await run(process.execPath, [released, 'backup', ...args, ...key, '--json'], { environment }));
  const runSchedule = async () => {
    await cluster.cli(['schedule', 'run', 'yearly']);
    return (await api('scheduleInfo', { name: 'yearly' })).lastRun!.failures[0]?.error.message ?? null;
  };
  await fill('disk');
  await older('create', 'disk', '--to', target);
  const settings = ['--all', '--cron', '0 0 1 1 *', '--keep', '9', '--verify-every', 'off'];
  await cluster.json('schedule', 'create', 'yearly', ...settings, '--to', target, ...key);
  await older('prune', '--from', target);
  expect(readdirSync(join(target, 'slot-macs'))).toEqual(readdirSync(join(target, 'keys')));
  rmSync(join(target, 'slot-macs'), { recursive: true });
  expect(await runSchedule()).toBeNull();

  writeFileSync(`${keyFile}.new`, 'quite another phrase, for the second half');
  await older('change-key', target, '--new-key-file', `${keyFile}.new`);
  key[1] = `${keyFile}.new`;
  expect(await runSchedule()).toContain('was replaced');
  expect(await cluster.json('backup', 'init', target, ...key)).toMatchObject({ warnings: [] });
  expect(await runSchedule()).toBeNull();

  expect(await older('prune', '--from', target)).toMatchObject({ removedChunks: 0 });
  expect(await older('ls', 'disk', '--from', target)).toHaveLength(4);
  await older('restore', 'latest:disk', 'copy', '--from', target);
  expect(await hash('copy')).toBe(await hash('disk'));
});
