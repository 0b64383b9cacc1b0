/** Restore leases: heartbeats that keep a backup from being removed while it is being restored. */

import { readFile, readlink } from 'node:fs/promises';
import { hostname } from 'node:os';
import { ArchipelagoError, EMPTY, processExists } from '../base/index.ts';
import type { TargetContext } from './context.ts';
import { withHeartbeat } from './heartbeat.ts';
import { sweepPins } from './standby-marks.ts';
import { hasCode } from './target/errors.ts';
import { RESTORING, randomId, sha256 } from './target/format.ts';

/** Well above the clock skew of 15 minutes that S3 servers accept. */
export const LEASE_MINUTES = 30;
/** `ID-HOST-PID-TAG` */
const LEASE_NAME = /^([0-9a-f]{16})-([0-9a-f]{16})-(\d{1,9})-[0-9a-f]{16}$/;

/** Runs `work` even if the lease cannot be written, because a read-only or full target must stay restorable. */
export async function withRestoreLease<Result>(
  id: string,
  context: TargetContext,
  work: () => Promise<Result>,
): Promise<Result> {
  const key = `${RESTORING}/${id}-${await identifyHost()}-${process.pid}-${randomId()}`;
  let isHeld = true;
  const write = async () => {
    try {
      await context.target.write(key, EMPTY);
      isHeld = true;
    } catch (error) {
      context.signal.throwIfAborted();
      // No removal affects an earlier state of a bucket.
      if (!isHeld || hasCode(error, 'read-only')) return;
      isHeld = false;
      const { message } = ArchipelagoError.from(error, key);
      context.onWarning?.(`backup ${id} has no lease, and is not protected from removal while it is read: ${message}`);
    }
  };
  await write();
  // A backup may be served for days, so a renewal that fails gets the warning too.
  return withHeartbeat(key, { ...context, target: { ...context.target, write } }, work);
}

/** Deletes the leases of dead restores. Returns the key of a remaining lease or pin by the id of its backup or run. */
export async function sweepRestoreLeases(context: TargetContext): Promise<Map<string, string>> {
  const { target, clock } = context;
  const leases = await sweepPins(context);
  for await (const { key, stat } of target.list(RESTORING)) {
    const [, id, host, pid] = LEASE_NAME.exec(key.slice(RESTORING.length + 1)) ?? [];
    if (id === undefined) continue;
    const file = await stat();
    if (file === null) continue;
    const hasExpired = clock.wallMs() - file.modifiedAtMs > LEASE_MINUTES * 60_000;
    if (hasExpired || (host === (await identifyHost()) && !processExists(Number(pid)))) await target.remove(key);
    else leases.set(id, key);
  }
  return leases;
}

/** Returns a value that two processes share only if they have the same PID namespace. */
function identifyHost(): Promise<string> {
  return Promise.all([hostname(), readFile('/proc/sys/kernel/random/boot_id'), readlink('/proc/self/ns/pid')]).then(
    (parts) => sha256(parts.join()).slice(0, 16),
    // Without /proc, the lease of a dead restore lasts until it expires.
    randomId,
  );
}
