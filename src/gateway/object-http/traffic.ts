/** The recent traffic of a gateway process by account and bucket, and the sums of such reports. */
import type { LOAD_ORDERS } from '../../api/load.ts';
import type { Clock } from '../../base/index.ts';
import type { RequestRecord } from './monitor.ts';

/** A report covers this many intervals between samples, and the current one. */
const INTERVALS = 4;
/** In one interval, further accounts and buckets count only for the total. */
const MAX_NAMES = 4096;
/** A small upload is admitted before its bucket's name is checked. */
const MAX_KEY_LENGTH = 384;
const REPORTED_NAMES = 100;

export type TrafficOrder = (typeof LOAD_ORDERS)[number];

/** In a report, each figure is per second. */
export interface Traffic {
  requests: number;
  failures: number;
  sentBytes: number;
  receivedBytes: number;
  /** The sum of the durations of the requests. */
  busyMs: number;
}

/** The lists have the busiest first. A bucket's key is `ACCOUNT/BUCKET`. */
export interface TrafficReport {
  readonly total: Traffic;
  readonly accounts: readonly [string, Traffic][];
  readonly buckets: readonly [string, Traffic][];
}

const WEIGHTS: Record<TrafficOrder, (traffic: Traffic) => number> = {
  iops: ({ requests }) => requests,
  throughput: ({ sentBytes, receivedBytes }) => sentBytes + receivedBytes,
  latency: ({ requests, busyMs }) => (requests === 0 ? 0 : busyMs / requests),
};

const noTraffic = (): Traffic => ({ requests: 0, failures: 0, sentBytes: 0, receivedBytes: 0, busyMs: 0 });

function add(sum: Traffic, part: Traffic, factor = 1): Traffic {
  sum.requests += factor * part.requests;
  sum.failures += factor * part.failures;
  sum.sentBytes += factor * part.sentBytes;
  sum.receivedBytes += factor * part.receivedBytes;
  sum.busyMs += factor * part.busyMs;
  return sum;
}

function addTo(sums: Map<string, Traffic>, key: string, part: Traffic, maxNames: number): void {
  const sum = sums.get(key);
  if (sum !== undefined) add(sum, part);
  else if (sums.size < maxNames && key.length <= MAX_KEY_LENGTH) sums.set(key, { ...part });
}

type TrafficPart = { readonly total: Traffic } & Record<'accounts' | 'buckets', Iterable<[string, Traffic]>>;

/** Multiplies the sums by `factor`, and keeps the busiest names. */
export function sumTraffic(parts: readonly TrafficPart[], order: TrafficOrder, factor = 1): TrafficReport {
  const weightOf = WEIGHTS[order];
  const busiest = (list: 'accounts' | 'buckets') => {
    const sums = new Map<string, Traffic>();
    for (const part of parts) for (const [key, each] of part[list]) addTo(sums, key, each, Number.POSITIVE_INFINITY);
    return [...sums]
      .sort((a, b) => weightOf(b[1]) - weightOf(a[1]) || (a[0] < b[0] ? -1 : 1))
      .slice(0, REPORTED_NAMES)
      .map(([key, sum]): [string, Traffic] => [key, add(noTraffic(), sum, factor)]);
  };
  const total = parts.reduce((sum, part) => add(sum, part.total, factor), noTraffic());
  return { total, accounts: busiest('accounts'), buckets: busiest('buckets') };
}

class Interval {
  readonly total = noTraffic();
  readonly accounts = new Map<string, Traffic>();
  readonly buckets = new Map<string, Traffic>();
  readonly startMs: number;

  constructor(startMs: number) {
    this.startMs = startMs;
  }
}

export class TrafficMeter {
  private readonly clock: Clock;
  private readonly inFlight: () => Iterable<RequestRecord>;
  /** Newest first. */
  private readonly intervals: Interval[];

  /** The bytes of the requests in flight count too, so that a long transfer shows as a steady rate. */
  constructor(clock: Clock, inFlight: () => Iterable<RequestRecord>) {
    this.clock = clock;
    this.inFlight = inFlight;
    this.intervals = [new Interval(clock.nowMs())];
  }

  /** `durationMs` is null for a request in flight. A client cannot add a name without credentials or a grant. */
  count(record: RequestRecord, durationMs: number | null): void {
    const part = {
      requests: durationMs === null ? 0 : 1,
      failures: durationMs !== null && record.hasFailed ? 1 : 0,
      sentBytes: record.sentBytes - record.meteredSentBytes,
      receivedBytes: record.receivedBytes - record.meteredReceivedBytes,
      busyMs: durationMs ?? 0,
    };
    record.meteredSentBytes = record.sentBytes;
    record.meteredReceivedBytes = record.receivedBytes;
    const { total, accounts, buckets } = this.intervals[0]!;
    const { resource } = record;
    const account = record.account ?? record.user?.split(':')[0];
    add(total, part);
    if (account !== undefined) addTo(accounts, account, part, MAX_NAMES);
    if (resource?.container) addTo(buckets, `${resource.account}/${resource.container}`, part, MAX_NAMES);
  }

  /** Must be called every `SAMPLE_MS`. */
  sample(): void {
    for (const record of this.inFlight()) this.count(record, null);
    if (this.intervals.unshift(new Interval(this.clock.nowMs())) > INTERVALS + 1) this.intervals.pop();
  }

  report(order: TrafficOrder): TrafficReport {
    for (const record of this.inFlight()) this.count(record, null);
    const elapsedMs = this.clock.nowMs() - this.intervals.at(-1)!.startMs;
    return sumTraffic(this.intervals, order, 1000 / Math.max(1000, elapsedMs));
  }
}
