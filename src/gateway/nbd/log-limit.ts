/** Limits the rate of log lines, because a failing store or a faulty client would otherwise flood the log. */
import type { Clock } from '../../base/index.ts';

const LINES_PER_WINDOW = 10;
const WINDOW_MS = 60_000;

export class LogLimit {
  private readonly clock: Clock | null;
  private lines = 0;
  private windowStartMs = 0;

  /** Without a clock, the limit is never reset. */
  constructor(clock: Clock | null) {
    this.clock = clock;
  }

  /** Counts a line, and returns true if it may be logged. */
  admit(): boolean {
    const nowMs = this.clock?.nowMs() ?? 0;
    if (this.lines === 0 || nowMs - this.windowStartMs >= WINDOW_MS) {
      this.windowStartMs = nowMs;
      this.lines = 0;
    }
    return this.lines++ < LINES_PER_WINDOW;
  }
}
