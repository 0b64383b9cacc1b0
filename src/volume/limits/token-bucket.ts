/** The owner's accounting of a volume's I/O limits, for the clients of all nodes. */
import type { IoLimits } from '../../registry/index.ts';

/** The capacity of a bucket without a burst. It lets a client make up for late timers and uneven requests. */
export const MIN_BURST_MS = 100;
/** How far one grant reaches into the future. Nodes that compete for a volume take turns of this length. */
const SLICE_MS = 10;

export interface Tokens {
  requests: number;
  bytes: number;
}

/** Tokens that may be spent after `waitMs`. */
export interface Grant extends Tokens {
  waitMs: number;
}

class TokenBucket {
  /** The tokens that accrue until this time have been taken. */
  emptyUntilMs: number;

  constructor(emptyUntilMs: number) {
    this.emptyUntilMs = emptyUntilMs;
  }

  /** Returns how many of the wanted tokens were taken. A rate of 0 is no limit. */
  take(wanted: number, perSecond: number, burstMs: number, nowMs: number): number {
    if (perSecond === 0) return wanted;
    const fromMs = Math.max(this.emptyUntilMs, nowMs - burstMs);
    const spanMs = Math.max(0, nowMs - fromMs) + SLICE_MS;
    const taken = Math.min(wanted, Math.ceil((spanMs * perSecond) / 1000));
    this.emptyUntilMs = fromMs + (taken * 1000) / perSecond;
    return taken;
  }
}

/** One token bucket for requests, and one for bytes. */
export class IoBudget {
  private readonly requests: TokenBucket;
  private readonly bytes: TokenBucket;

  /** The buckets have been filling since `emptyAtMs`. */
  constructor(emptyAtMs: number) {
    this.requests = new TokenBucket(emptyAtMs);
    this.bytes = new TokenBucket(emptyAtMs);
  }

  /** Grants at least one token of each kind that is wanted. */
  grant(wanted: Tokens, limits: IoLimits | undefined, nowMs: number): Grant {
    if (limits === undefined) return { requests: wanted.requests, bytes: wanted.bytes, waitMs: 0 };
    const burstMs = Math.max(MIN_BURST_MS, limits.burstSeconds * 1000);
    const requests = this.requests.take(wanted.requests, limits.iops, burstMs, nowMs);
    const bytes = this.bytes.take(wanted.bytes, limits.bandwidth, burstMs, nowMs);
    const dueMs = Math.max(
      requests > 0 ? this.requests.emptyUntilMs : nowMs,
      bytes > 0 ? this.bytes.emptyUntilMs : nowMs,
    );
    return { requests, bytes, waitMs: Math.max(0, Math.ceil(dueMs - nowMs)) };
  }
}
