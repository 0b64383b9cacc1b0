/**
 * Readiness notifications for systemd units of `Type=notify`. Node has no Unix datagram sockets, so `systemd-notify`
 * sends them.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type Clock, type Log, pause } from '../base/index.ts';

const POLL_MS = 100;

const isSupervised = () => Boolean(process.env['NOTIFY_SOCKET']);

export function notifyReady(log: Log): Promise<void> {
  return notify(log, '--ready', '--status=Serving');
}

/**
 * Waits without a time limit: the other nodes of the quorum may start much later. `describeWait` returns a sentence
 * without its subject, or null for the usual causes.
 */
export async function notifyWhenReady(
  isReady: () => boolean,
  describeWait: () => string | null,
  clock: Clock,
  log: Log,
): Promise<void> {
  if (!isSupervised()) return;
  let shown = '';
  do {
    const wait = describeWait();
    const status = wait === null ? 'Waiting for a quorum and the store' : `The node ${wait}`;
    if (status === shown) await pause(clock, POLL_MS);
    else await notify(log, `--status=${status}`);
    shown = status;
  } while (!isReady());
  await notifyReady(log);
}

async function notify(log: Log, ...args: readonly string[]): Promise<void> {
  if (!isSupervised()) return;
  try {
    await promisify(execFile)('systemd-notify', args);
  } catch (error) {
    log.warn({ error: String(error) }, 'cannot notify systemd: the unit may stay in the state "activating"');
  }
}
