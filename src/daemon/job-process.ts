/** What the child processes have in common that run a single job, such as a scrub or a backup. */
import { type ChildProcess, fork } from 'node:child_process';
import { flushCompileCache, getCompileCacheDir } from 'node:module';
import { systemClock } from './clock.ts';
import { BYTES_ENVIRONMENT, DATA_NODE_FLAGS } from './flags.ts';

const NOTICE_MS = 250;

/** The environment of this process takes precedence over `defaults`. */
export function forkJobProcess(main: URL, defaults: Readonly<Record<string, string>> = {}): ChildProcess {
  const cache = getCompileCacheDir();
  return fork(main, {
    execArgv: [...DATA_NODE_FLAGS],
    env: { ...BYTES_ENVIRONMENT, ...defaults, ...process.env, ...(cache && { NODE_COMPILE_CACHE: cache }) },
  });
}

/** Prepares this process to be killed by its parent, or to exit with it. */
export function becomeJobProcess(): void {
  // Node would write the cache only at a normal exit.
  flushCompileCache();
  // I/O that does not complete would delay a normal exit.
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
  // These signals may reach the whole process group. The control process handles them.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => undefined);
}

/** Limits the rate of progress notices. */
export function throttled<Value>(send: (value: Value) => void): (value: Value) => void {
  let sentMs = Number.NEGATIVE_INFINITY;
  return (value) => {
    if (systemClock.nowMs() - sentMs < NOTICE_MS) return;
    sentMs = systemClock.nowMs();
    send(value);
  };
}
