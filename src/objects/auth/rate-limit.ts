/**
 * The request rate limit per account. One process of a node keeps a token bucket for each account (`RequestBudgets`).
 * The gateway processes take requests from it in batches (`RateLimiter`), so the limit holds however a client's
 * connections are spread over them.
 */
import type { Clock } from '../../base/index.ts';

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
  private readonly buckets = new Map<string, { tokens: number; atMs: number }>();

  /** A bucket holds the requests of one second. */
  constructor(perSecond: number, processes: number, clock: Clock) {
    this.perSecond = perSecond;
    this.batch = Math.max(1, Math.floor((perSecond * HELD_PART) / processes));
    this.clock = clock;
  }

  take(budget: string): RequestGrant {
    const { perSecond, batch } = this;
    const nowMs = this.clock.nowMs();
    const bucket = this.buckets.get(budget) ?? insert(this.buckets, budget, { tokens: perSecond, atMs: nowMs });
    bucket.tokens = Math.min(perSecond, bucket.tokens + ((nowMs - bucket.atMs) * perSecond) / 1000);
    bucket.atMs = nowMs;
    if (bucket.tokens < batch) return { requests: 0, waitMs: ((batch - bucket.tokens) * 1000) / perSecond };
    bucket.tokens -= batch;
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

export class RateLimiter {
  /** The number of refused requests. */
  refusals = 0;
  private readonly take: (budget: string) => Promise<RequestGrant>;
  private readonly clock: Clock;
  private readonly allowances = new Map<string, Allowance>();

  constructor(take: (budget: string) => Promise<RequestGrant>, clock: Clock) {
    this.take = take;
    this.clock = clock;
  }

  /** Counts a request. Returns false if the budget has none left. */
  async admit(budget: string): Promise<boolean> {
    const allowance =
      this.allowances.get(budget) ?? insert(this.allowances, budget, { requests: 0, refusedUntilMs: 0, refill: null });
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

function insert<Value>(map: Map<string, Value>, key: string, value: NoInfer<Value>): Value {
  if (map.size >= MAX_ACCOUNTS) map.delete(map.keys().next().value!);
  map.set(key, value);
  return value;
}
