/** Limits operations per second, without bursts large enough to affect client I/O. */
import { type Clock, pause } from '../../base/index.ts';

/** The burst allowed after an idle period, as the time that it would take at the configured rate. */
const BURST_MS = 10;

export class RateLimiter {
  private readonly clock: Clock;
  private readonly millisecondsEach: number;
  /** The time at which all operations granted so far are paid for. */
  private readyMs = 0;

  constructor(clock: Clock, operationsPerSecond: number) {
    this.clock = clock;
    this.millisecondsEach = 1000 / operationsPerSecond;
  }

  /** Resolves when the caller may start this many operations. */
  take(operations: number): Promise<void> {
    const nowMs = this.clock.nowMs();
    const startMs = Math.max(this.readyMs, nowMs - BURST_MS);
    this.readyMs = startMs + operations * this.millisecondsEach;
    const delayMs = startMs - nowMs;
    if (delayMs <= 0) return Promise.resolve();
    return pause(this.clock, delayMs);
  }
}
