/** The child process that runs syncfs. */
import { spawn } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { NoMarkerError, runSyncfs } from '../../../src/blocker/file/system/syncfs-command.ts';
import { waitFor } from '../../support/wait.ts';
import { freshDirectory, removeDirectory } from '../support.ts';

const directory = freshDirectory();
afterEach(() => removeDirectory(directory));

it('completes and records its success after its parent has been killed', async () => {
  const at = (name: string) => join(directory, name);
  // A stub of the `sync` program, whose duration the test controls.
  writeFileSync(at('sync'), '#!/bin/sh\ntouch "$2/begun"\nwhile ! [ -e "$2/go" ]; do sleep 0.01; done\n', {
    mode: 0o755,
  });
  const module = new URL('../../../src/blocker/file/system/file-system.ts', import.meta.url).href;
  const script = `
    const { systemFiles } = await import('${module}');
    await systemFiles.syncfs('${directory}', '${at('marker')}');`;
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` };
  const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
    env,
    detached: true,
    stdio: 'ignore',
  });
  await waitFor(() => expect(existsSync(at('begun'))).toBe(true));
  process.kill(-child.pid!, 'SIGKILL');
  await new Promise((resolve) => child.once('exit', resolve));
  expect(existsSync(at('marker'))).toBe(true);
  writeFileSync(at('go'), '');
  await waitFor(() => expect(existsSync(at('marker'))).toBe(false));
});

it('does not start without its marker', async () => {
  await expect(runSyncfs(dirname(directory), join(directory, 'missing/marker'))).rejects.toThrow(NoMarkerError);
});
