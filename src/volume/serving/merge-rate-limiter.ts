/**
 * Limits the merging of partial blocks to a number of bytes per second, for all volumes of a process together. Unused
 * time does not accumulate.
 */
import { type Clock, pause, RateLimiter } from '../../base/index.ts';
import type { MergeRateLimiter } from './merge.ts';

/** Pause between two scans of a map's partial blocks. A block that gains no sub-block for this long is examined. */
const PAUSE_MS = 10_000;

export class ClockedMergeRateLimiter implements MergeRateLimiter {
  private readonly clock: Clock;
  private readonly limiter: RateLimiter;

  constructor(clock: Clock, bytesPerSecond: number) {
    this.clock = clock;
    this.limiter = new RateLimiter(clock, bytesPerSecond, 0);
  }

  take(bytes: number): Promise<void> {
    return this.limiter.take(bytes);
  }

  pause(): Promise<void> {
    return pause(this.clock, PAUSE_MS);
  }
}
