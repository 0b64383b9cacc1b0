/** Rate limits: the accounting, and a limiter that makes background work wait for it. */
import type { Clock } from './clock.ts';
import { pause } from './waiting.ts';

/** Without this tolerance, rounding errors could withhold the last token of a full bucket. */
const ROUNDING_MS = 0.001;
/** Too short to affect client I/O. */
const BACKGROUND_BURST_MS = 10;

/** The state is a time, not a number of tokens, so the rate and the capacity may change between calls. */
export class TokenBucket {
  perSecond: number;
  /** The capacity, as the time in which the bucket fills. */
  burstMs: number;
  /** The tokens that accrue until this time have been taken. */
  private emptyUntilMs: number;

  /** The bucket has been filling since `emptyAtMs`. By default it is full. */
  constructor(perSecond: number, burstMs: number, emptyAtMs = Number.NEGATIVE_INFINITY) {
    this.perSecond = perSecond;
    this.burstMs = burstMs;
    this.emptyUntilMs = emptyAtMs;
  }

  /** Returns the time in which the present tokens have accrued. */
  savedMs(nowMs: number): number {
    return Math.max(0, nowMs - this.fillingSinceMs(nowMs));
  }

  /** Returns the time until all tokens that were taken have accrued. */
  debtMs(nowMs: number): number {
    return Math.max(0, this.emptyUntilMs - nowMs);
  }

  /** Returns the time until the bucket has this many tokens. */
  waitMs(tokens: number, nowMs: number): number {
    return Math.max(0, this.accruedAtMs(tokens, nowMs) - nowMs);
  }

  /** Takes tokens, even if that leaves a debt. */
  take(tokens: number, nowMs: number): void {
    this.emptyUntilMs = this.accruedAtMs(tokens, nowMs);
  }

  /** Takes nothing and returns false if the bucket has too few tokens. */
  tryTake(tokens: number, nowMs: number): boolean {
    if (this.waitMs(tokens, nowMs) > ROUNDING_MS) return false;
    this.take(tokens, nowMs);
    return true;
  }

  private fillingSinceMs(nowMs: number): number {
    return Math.max(this.emptyUntilMs, nowMs - this.burstMs);
  }

  private accruedAtMs(tokens: number, nowMs: number): number {
    return this.fillingSinceMs(nowMs) + (tokens * 1000) / this.perSecond;
  }
}

/** Limits operations or bytes per second. A caller waits for the work before its own, so no amount is too large. */
export class RateLimiter {
  private readonly clock: Clock;
  private readonly bucket: TokenBucket;

  constructor(clock: Clock, perSecond: number, burstMs = BACKGROUND_BURST_MS) {
    this.clock = clock;
    this.bucket = new TokenBucket(perSecond, burstMs, 0);
  }

  /** Resolves when the caller may start this much work. */
  take(amount: number): Promise<void> {
    const nowMs = this.clock.nowMs();
    const delayMs = this.bucket.debtMs(nowMs);
    this.bucket.take(amount, nowMs);
    return delayMs > 0 ? pause(this.clock, delayMs) : Promise.resolve();
  }
}
