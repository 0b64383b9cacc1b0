/** The owner's accounting of a volume's I/O limits, for the clients of all nodes. */

import { TokenBucket } from '../../base/index.ts';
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
export interface IoGrant extends Tokens {
  waitMs: number;
}

/** Returns how many of the wanted tokens were taken. A rate of 0 is no limit. */
function takeSlice(bucket: TokenBucket, wanted: number, perSecond: number, burstMs: number, nowMs: number): number {
  if (perSecond === 0) return wanted;
  bucket.perSecond = perSecond;
  bucket.burstMs = burstMs;
  const taken = Math.min(wanted, Math.ceil(((bucket.savedMs(nowMs) + SLICE_MS) * perSecond) / 1000));
  bucket.take(taken, nowMs);
  return taken;
}

/** One token bucket for requests, and one for bytes. */
export class IoBudget {
  private readonly requests: TokenBucket;
  private readonly bytes: TokenBucket;

  /** The buckets have been filling since `emptyAtMs`. Each grant sets their current rates. */
  constructor(emptyAtMs: number) {
    this.requests = new TokenBucket(0, MIN_BURST_MS, emptyAtMs);
    this.bytes = new TokenBucket(0, MIN_BURST_MS, emptyAtMs);
  }

  /** Grants at least one token of each kind that is wanted. */
  grant(wanted: Tokens, limits: IoLimits | undefined, nowMs: number): IoGrant {
    if (limits === undefined) return { requests: wanted.requests, bytes: wanted.bytes, waitMs: 0 };
    const burstMs = Math.max(MIN_BURST_MS, limits.burstSeconds * 1000);
    const requests = takeSlice(this.requests, wanted.requests, limits.iops, burstMs, nowMs);
    const bytes = takeSlice(this.bytes, wanted.bytes, limits.bandwidth, burstMs, nowMs);
    const debtMs = Math.max(requests > 0 ? this.requests.debtMs(nowMs) : 0, bytes > 0 ? this.bytes.debtMs(nowMs) : 0);
    return { requests, bytes, waitMs: Math.ceil(debtMs) };
  }
}
