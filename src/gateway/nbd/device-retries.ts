/**
 * The requests of a host device wait through an outage of any length. The kernel marks a page clean when its write-back
 * fails, and a program that does not sync never gets that error.
 *
 * The device's own node repeats the requests, so this covers every time limit behind it, in an owner of any version.
 */
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { NbdRequest } from './request.ts';

const RETRY_MS = 500;
const LOG_INTERVAL_MS = 60_000;

/** Returns true for a full store or a missing service. A fence, a removal, damage and another node's lock are final. */
export function isOutage({ code, cause }: ArchipelagoError): boolean {
  if (code === 'unavailable') return !(cause instanceof ArchipelagoError && cause.code === 'in-use');
  return code === 'no-space' || code === 'timeout';
}

export class DeviceRetries {
  private readonly clock: Clock;
  private readonly again: (request: NbdRequest) => void;
  /** The number of requests that are waiting for their next retry. */
  waiting = 0;
  private nextLogMs = 0;

  constructor(clock: Clock, again: (request: NbdRequest) => void) {
    this.clock = clock;
    this.again = again;
  }

  isLogDue(): boolean {
    if (this.clock.nowMs() < this.nextLogMs) return false;
    this.nextLogMs = this.clock.nowMs() + LOG_INTERVAL_MS;
    return true;
  }

  schedule(request: NbdRequest): void {
    this.waiting++;
    this.clock.setTimer(RETRY_MS, () => {
      this.waiting--;
      this.again(request);
    });
  }
}
