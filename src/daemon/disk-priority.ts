/** Gives the Raft log I/O priority over volume data on the same disk. */
import { execFile } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { promisify } from 'node:util';
import type { Log } from '../base/index.ts';

/** Arguments for `ionice`. The first needs CAP_SYS_NICE. The second needs no privilege, but only `bfq` honours it. */
const PRIORITIES = [
  ['--class=realtime', '--classdata=7'],
  ['--class=best-effort', '--classdata=0'],
] as const;

/**
 * Raises the priority of all threads except the main one. libuv's thread pool writes the log, and child processes would
 * inherit the main thread's priority.
 */
export async function raiseDiskPriority(log: Log): Promise<void> {
  const threads = (await readdir('/proc/self/task')).filter((id) => id !== String(process.pid));
  for (const priority of PRIORITIES) {
    try {
      await promisify(execFile)('ionice', [...priority, '--pid', ...threads]);
      return;
    } catch (error) {
      log.debug({ priority, error: String(error) }, 'cannot set this I/O priority for the Raft log');
    }
  }
}
