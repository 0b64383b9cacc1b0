/**
 * Host devices: clients that are kernel block devices (`volume map`). They request the export `device/NAME`; no volume
 * name contains a `/`. Such a client reconnects whenever its connection ends, and its users cannot be paused. The
 * export `device/NAME/7` is served only while the node has had the volume open since opening number 7. After a later
 * opening, the host's page cache would be stale. `device/NAME/7/CLUSTER` and `device/NAME//CLUSTER` are served only by
 * the cluster with that id, because the volume ids of a reinstalled cluster start again.
 */
import type { Clock } from '../../base/index.ts';
import type { NbdRequest } from './request.ts';

const PREFIX = 'device/';
const RETRY_MS = 500;

export function isHostDevice(exportName: string): boolean {
  return exportName.startsWith(PREFIX);
}

/** Returns the volume name for the device directory. */
export function volumeOf(exportName: string): string {
  return isHostDevice(exportName) ? (exportName.split('/')[1] ?? '') : exportName;
}

/** Returns the opening to which the client is bound, or null. */
export function openingIn(exportName: string): number | null {
  const [, , opening = ''] = isHostDevice(exportName) ? exportName.split('/') : [];
  return opening === '' ? null : Number(opening);
}

/** Returns the id of the cluster to which the client is bound, or null. */
export function clusterIn(exportName: string): string | null {
  return isHostDevice(exportName) ? (exportName.split('/')[3] ?? null) : null;
}

/** Retries writes that failed with `no-space`, until the store has free space or the I/O timeout expires. */
export class NoSpaceRetries {
  private readonly clock: Clock;
  private readonly waitMs: number;
  private readonly again: (request: NbdRequest) => void;
  /** The number of requests that are waiting for their next retry. */
  waiting = 0;

  constructor(clock: Clock, waitMs: number, again: (request: NbdRequest) => void) {
    this.clock = clock;
    this.waitMs = waitMs;
    this.again = again;
  }

  /** Schedules a retry. Returns false if the request has timed out. */
  scheduleRetry(request: NbdRequest): boolean {
    const nowMs = this.clock.nowMs();
    if (request.refusedSinceMs === 0) request.refusedSinceMs = nowMs;
    if (nowMs - request.refusedSinceMs >= this.waitMs) return false;
    this.waiting++;
    this.clock.setTimer(RETRY_MS, () => {
      this.waiting--;
      this.again(request);
    });
    return true;
  }
}
