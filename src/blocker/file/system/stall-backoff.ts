/**
 * Detects when synchronous calls start to block. They are much cheaper than calls through libuv's thread pool, but they
 * stall the event loop if they wait for the disk.
 */
import type { PinnedDirectory } from '../../../base/index.ts';

/**
 * Distinguishes calls that block on the disk from a single one that was preempted: two slow calls within `window` calls
 * count as a stall. The state is one counter, which decays by itself.
 */
export class StallDetector {
  private readonly limitMs: number;
  private readonly window: number;
  private strikes = 0;

  constructor(limitMs: number, window: number) {
    this.limitMs = limitMs;
    this.window = window;
  }

  /** Records a call's duration. Returns true and resets the counter if it detects a stall. */
  detectsStall(tookMs: number): boolean {
    if (tookMs <= this.limitMs) {
      if (this.strikes > 0) this.strikes--;
      return false;
    }
    this.strikes += this.window;
    if (this.strikes <= this.window) return false;
    this.strikes = 0;
    return true;
  }
}

/** After a stall, sends all calls through the thread pool for a while. So it does while `directory` is displaced. */
export class StallBackoff {
  private readonly backOffMs: number;
  private readonly stalls: StallDetector;
  private readonly directory: PinnedDirectory | undefined;
  private slowUntilMs = 0;

  constructor(slowMs: number, backOffMs: number, directory?: PinnedDirectory) {
    this.directory = directory;
    this.backOffMs = backOffMs;
    this.stalls = new StallDetector(slowMs, 64);
  }

  isSlow(nowMs: number): boolean {
    return nowMs < this.slowUntilMs || this.directory?.isInPlace(nowMs) === false;
  }

  took(startedMs: number, endedMs: number): void {
    if (this.stalls.detectsStall(endedMs - startedMs)) this.slowUntilMs = endedMs + this.backOffMs;
  }
}
