/**
 * The request rate limit per account. One process of a node keeps a token bucket for each account (`RequestBudgets`).
 * The gateway processes take requests from it in batches (`AccountRateLimiter`), so the limit holds however a client's
 * connections are spread over them.
 */
import { BoundedMap, type Clock, TokenBucket } from '../../base/index.ts';

/** Beyond this, the oldest entry is dropped. Only existing accounts get one. */
const MAX_ACCOUNTS = 10_000;
/** The batches that all processes hold are at most this part of the requests of one second. */
const HELD_PART = 1 / 10;

/** A batch of requests, or else the time until the bucket has one. */
export interface RequestGrant {
  readonly requests: number;
  readonly waitMs: number;
}

export class RequestBudgets {
  private readonly perSecond: number;
  private readonly batch: number;
  private readonly clock: Clock;
  private readonly buckets = new BoundedMap<string, TokenBucket>(MAX_ACCOUNTS);

  /** A bucket holds the requests of one second. */
  constructor(perSecond: number, processes: number, clock: Clock) {
    this.perSecond = perSecond;
    this.batch = Math.max(1, Math.floor((perSecond * HELD_PART) / processes));
    this.clock = clock;
  }

  take(budget: string): RequestGrant {
    const { perSecond, batch } = this;
    const nowMs = this.clock.nowMs();
    const bucket = this.buckets.get(budget) ?? this.buckets.set(budget, new TokenBucket(perSecond, 1000));
    if (!bucket.tryTake(batch, nowMs)) return { requests: 0, waitMs: bucket.waitMs(batch, nowMs) };
    return { requests: batch, waitMs: 0 };
  }
}

interface Allowance {
  requests: number;
  /** Until this time, requests are refused without a call. */
  refusedUntilMs: number;
  /** The call for the next batch, which concurrent requests share. It resolves to false if there is none. */
  refill: Promise<boolean> | null;
}

export class AccountRateLimiter {
  /** The number of refused requests. */
  refusals = 0;
  private readonly take: (budget: string) => Promise<RequestGrant>;
  private readonly clock: Clock;
  private readonly allowances = new BoundedMap<string, Allowance>(MAX_ACCOUNTS);

  constructor(take: (budget: string) => Promise<RequestGrant>, clock: Clock) {
    this.take = take;
    this.clock = clock;
  }

  /** Counts a request. Returns false if the budget has none left. */
  async admit(budget: string): Promise<boolean> {
    const allowance =
      this.allowances.get(budget) ?? this.allowances.set(budget, { requests: 0, refusedUntilMs: 0, refill: null });
    while (allowance.requests === 0) {
      if (this.clock.nowMs() < allowance.refusedUntilMs || !(await this.refill(budget, allowance))) {
        this.refusals++;
        return false;
      }
    }
    allowance.requests--;
    return true;
  }

  private refill(budget: string, allowance: Allowance): Promise<boolean> {
    allowance.refill ??= this.take(budget)
      .then(({ requests, waitMs }) => {
        allowance.requests += requests;
        allowance.refusedUntilMs = this.clock.nowMs() + waitMs;
        return requests > 0;
      })
      .finally(() => {
        allowance.refill = null;
      });
    return allowance.refill;
  }
}
