/** Lets the Raft log go before guests' data, where both wait for one disk. */
import { execFile } from 'node:child_process';
import { readdir } from 'node:fs/promises';
import { promisify } from 'node:util';
import type { Log } from '../../base/index.ts';

/**
 * As `ionice` takes them. The first needs CAP_SYS_NICE; the second is for everybody, and only the scheduler `bfq` heeds
 * it.
 */
const PRIORITIES = [
  ['--class=realtime', '--classdata=7'],
  ['--class=best-effort', '--classdata=0'],
] as const;

/**
 * Of all threads but the first: the log is written by those of libuv's pool, and the node's other processes would
 * inherit from the first.
 */
export async function raiseDiskPriority(log: Log): Promise<void> {
  const threads = (await readdir('/proc/self/task')).filter((id) => id !== String(process.pid));
  for (const priority of PRIORITIES) {
    try {
      await promisify(execFile)('ionice', [...priority, '--pid', ...threads]);
      return;
    } catch (error) {
      log.debug({ priority, error: String(error) }, 'the Raft log does not get this priority at the disk');
    }
  }
}
