/** The users of a host device cannot be paused, so its writes wait for free space. */
import type { Clock } from '../../base/index.ts';
import type { NbdRequest } from './request.ts';

const RETRY_MS = 500;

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

  mayRetry({ refusedSinceMs }: NbdRequest): boolean {
    return refusedSinceMs === 0 || this.clock.nowMs() - refusedSinceMs < this.waitMs;
  }

  /** Schedules a retry. Returns false if the request has timed out. */
  scheduleRetry(request: NbdRequest): boolean {
    if (request.refusedSinceMs === 0) request.refusedSinceMs = this.clock.nowMs();
    if (!this.mayRetry(request)) return false;
    this.waiting++;
    this.clock.setTimer(RETRY_MS, () => {
      this.waiting--;
      this.again(request);
    });
    return true;
  }
}
