/** Keeps the daemons of tests, soaks and benchmarks from outliving their run. */
import { execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createMark, markOf } from './mark.ts';

/**
 * When this process ends, even by SIGKILL, a reaper kills all that it starts from now on. Within another run this does
 * nothing, and the processes belong to that run.
 */
export function startReaper(): void {
  if (markOf(process.pid) !== null) return;
  const mark = createMark();
  // Only this process has the other end of the shell's input. A signal to its process group misses the shell.
  const command = [process.execPath, join(import.meta.dirname, 'main.ts'), mark];
  const reaper = spawn('/bin/sh', ['-c', 'read -r _; exec "$@"', 'reaper', ...command], {
    cwd: '/',
    env: {},
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  reaper.unref();
  // The reaper must not inherit the mark.
  execFileSync('prlimit', [`--pid=${process.pid}`, `--locks=${mark}:`]);
}
