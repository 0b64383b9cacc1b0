/**
 * Synchronous calls are much cheaper than those through libuv's pool, and hold up everything else when they have to
 * wait for the disk.
 */

/**
 * Tells operations that wait for the disk from one that was merely interrupted: two slow ones among `window` are a
 * verdict. Costs a counter each, and forgets by itself.
 */
export class Slowness {
  private readonly limitMs: number;
  private readonly window: number;
  private strikes = 0;

  constructor(limitMs: number, window: number) {
    this.limitMs = limitMs;
    this.window = window;
  }

  /** True when the verdict is 'slow', which starts the count anew. */
  isVerdict(tookMs: number): boolean {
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

/** When calls turn slow, all go through the pool for a while. */
export class Pace {
  private readonly backOffMs: number;
  private readonly slowness: Slowness;
  private slowUntilMs = 0;

  constructor(slowMs: number, backOffMs: number) {
    this.backOffMs = backOffMs;
    this.slowness = new Slowness(slowMs, 64);
  }

  isSlow(nowMs: number): boolean {
    return nowMs < this.slowUntilMs;
  }

  took(beganMs: number, endedMs: number): void {
    if (this.slowness.isVerdict(endedMs - beganMs)) this.slowUntilMs = endedMs + this.backOffMs;
  }
}
