/**
 * Clients that are block devices of hosts (`volume map`). They ask for `device/NAME`, and no volume has a `/` in its
 * name. Such a client comes back whenever its connection ends, and nobody can pause who uses it. One that asks for
 * `device/NAME/7` is served while its node has the volume open since the opening of that number: with the next one,
 * what its host still has in memory is out of date.
 */
import type { Clock } from '../../base/index.ts';
import type { NbdRequest } from './request.ts';

const PREFIX = 'device/';
const RETRY_MS = 500;

export function isHostDevice(exportName: string): boolean {
  return exportName.startsWith(PREFIX);
}

/** What the directory calls it. */
export function volumeOf(exportName: string): string {
  return isHostDevice(exportName) ? (exportName.split('/')[1] ?? '') : exportName;
}

/** Null for a client that is bound to none. */
export function openingIn(exportName: string): number | null {
  const [, , opening = null] = isHostDevice(exportName) ? exportName.split('/') : [];
  return opening === null ? null : Number(opening);
}

/**
 * Changes that found no room in the store. They are asked for again until it has some, for as long as other I/O waits
 * that nobody can serve.
 */
export class WaitingForRoom {
  private readonly clock: Clock;
  private readonly waitMs: number;
  private readonly again: (request: NbdRequest) => void;
  /** Those that nobody works on meanwhile. */
  waiting = 0;

  constructor(clock: Clock, waitMs: number, again: (request: NbdRequest) => void) {
    this.clock = clock;
    this.waitMs = waitMs;
    this.again = again;
  }

  /** False when its time is over. */
  keeps(request: NbdRequest): boolean {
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
