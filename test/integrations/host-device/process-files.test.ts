import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { expect, it, onTestFinished } from 'vitest';
import { deviceNumberIn, ProcessFiles } from '../../../src/integrations/host-device/process-files.ts';

it('finds the open file of a process, and none once that has ended after the scan', async () => {
  // Neither the program nor the directories of a process are on this file system.
  const file = await open('/proc/version');
  onTestFinished(() => file.close());
  const devices = new Set([deviceNumberIn((await file.stat()).dev)]);
  const user = spawn('cat', { stdio: ['pipe', 'pipe', 'pipe', file.fd] });
  const other = spawn('cat');
  onTestFinished(() => void [user, other].map((child) => child.kill()));
  const files = await ProcessFiles.scan();
  expect(files.pids).toEqual(expect.arrayContaining([`${user.pid}`, `${other.pid}`]));
  expect(await files.hasFilesOn(`${user.pid}`, devices)).toBe(true);
  expect(await files.hasFilesOn(`${other.pid}`, devices)).toBe(false);
  user.kill();
  await once(user, 'exit');
  expect(await files.hasFilesOn(`${user.pid}`, devices)).toBe(false);
});
