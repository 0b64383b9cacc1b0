/** Distinguishes a failure that keeps recurring from a single one. */
import type { Clock } from '../base/index.ts';

const FAILURES = 3;
const WINDOW_MS = 5 * 60_000;
/** A series of failures has ended after this long without another. */
const QUIET_MS = 20_000;

export class FailureHistory {
  private readonly clock: Clock;
  /** The latest failures, the oldest first. */
  private readonly timesMs: number[] = [];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  add(): void {
    if (this.timesMs.push(this.clock.nowMs()) > FAILURES) this.timesMs.shift();
  }

  get isRecurring(): boolean {
    if (this.timesMs.length < FAILURES) return false;
    const [firstMs, middleMs, lastMs] = this.timesMs as [number, number, number];
    // A slow series must not seem to end between two of its failures.
    const quietMs = Math.max(QUIET_MS, 1.5 * Math.min(middleMs - firstMs, lastMs - middleMs));
    return lastMs - firstMs <= WINDOW_MS && this.clock.nowMs() - lastMs < quietMs;
  }
}
