/**
 * Limits the merging of partial blocks to a number of bytes per second, for all volumes of a process together. Unused
 * time does not accumulate.
 */
import { type Clock, pause } from '../../base/index.ts';
import type { MergeRateLimiter } from './merge.ts';

/** Pause between two scans of a map's partial blocks. A block that gains no sub-block for this long is examined. */
const PAUSE_MS = 10_000;

export class ClockedMergeRateLimiter implements MergeRateLimiter {
  private readonly clock: Clock;
  private readonly bytesPerSecond: number;
  private freeFromMs = 0;

  constructor(clock: Clock, bytesPerSecond: number) {
    this.clock = clock;
    this.bytesPerSecond = bytesPerSecond;
  }

  take(bytes: number): Promise<void> {
    const nowMs = this.clock.nowMs();
    const fromMs = Math.max(nowMs, this.freeFromMs);
    this.freeFromMs = fromMs + (bytes / this.bytesPerSecond) * 1000;
    return fromMs === nowMs ? Promise.resolve() : pause(this.clock, fromMs - nowMs);
  }

  pause(): Promise<void> {
    return pause(this.clock, PAUSE_MS);
  }
}
