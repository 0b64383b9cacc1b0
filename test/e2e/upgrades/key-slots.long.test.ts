/** An encrypted target whose key slots have no MACs, as version 0.5.0 has written them. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { newTarget, startSite } from '../support/site.ts';

it('keeps taking backups, and reports a new slot until the key has opened it', async () => {
  const location = newTarget('encrypted');
  const { target, keyFile } = location;
  const { cluster, api, fill, hash } = await startSite(location);
  const key = ['--key-file', keyFile!];
  const backup = (...args: string[]) => cluster.json('backup', ...args, ...key);
  const removeMacs = () => rmSync(join(target, 'slot-macs'), { recursive: true });
  const runSchedule = async () => {
    await cluster.cli(['schedule', 'run', 'yearly']);
    return (await api('scheduleInfo', { name: 'yearly' })).lastRun!.failures[0]?.error.message ?? null;
  };
  await fill('disk');
  await backup('create', 'disk', '--to', target);
  const settings = ['--all', '--cron', '0 0 1 1 *', '--keep', '9', '--verify-every', 'off'];
  await cluster.json('schedule', 'create', 'yearly', ...settings, '--to', target, ...key);
  await backup('prune', '--from', target);
  expect(readdirSync(join(target, 'slot-macs'))).toEqual(readdirSync(join(target, 'keys')));
  removeMacs();
  expect(await runSchedule()).toBeNull();

  writeFileSync(`${keyFile}.new`, 'quite another phrase, for the second half');
  await backup('change-key', target, '--new-key-file', `${keyFile}.new`);
  removeMacs();
  key[1] = `${keyFile}.new`;
  expect(await runSchedule()).toContain('was replaced');
  expect(await cluster.json('backup', 'init', target, ...key)).toMatchObject({ warnings: [] });
  expect(await runSchedule()).toBeNull();

  expect(await backup('prune', '--from', target)).toMatchObject({ removedChunks: 0 });
  expect(await backup('ls', 'disk', '--from', target)).toHaveLength(4);
  await backup('restore', 'latest:disk', 'copy', '--from', target);
  expect(await hash('copy')).toBe(await hash('disk'));
});
