/** Sums the I/O of load windows, which may come from several nodes and differ in length, into rates. */
import { IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO } from '../device.ts';
import { BYTES, bucketStartMs, ELAPSED_MS, REQUESTS, TOTALS } from './counters.ts';

/** The I/O of one window, as JSON. */
export interface LoadSample {
  /** Indexed as the totals of `VolumeCounters`. */
  readonly totals: readonly number[];
  /** The buckets that are not empty. */
  readonly latencies: readonly (readonly [bucket: number, count: number])[];
}

export type LoadOrder = 'iops' | 'throughput' | 'latency';

/** Returns the value by which `order` sorts, largest first. `totals` may be counts or rates. */
export function weightOf(totals: ArrayLike<number>, order: LoadOrder): number {
  const transfers = (offset: number) => totals[offset + IO_READ]! + totals[offset + IO_WRITE]!;
  if (order === 'throughput') return transfers(BYTES);
  if (order === 'latency') return transfers(REQUESTS) === 0 ? 0 : transfers(ELAPSED_MS) / transfers(REQUESTS);
  return transfers(REQUESTS) + totals[REQUESTS + IO_FLUSH]! + totals[REQUESTS + IO_ZERO]!;
}

export class LoadSum {
  readonly totals: number[] = new Array(TOTALS).fill(0);
  private readonly buckets = new Map<number, number>();

  /** Adds a sample. With the length of its window, the sum is per second. */
  add({ totals, latencies }: LoadSample, intervalMs = 1000): this {
    const scale = 1000 / intervalMs;
    for (let at = 0; at < TOTALS; at++) this.totals[at]! += totals[at]! * scale;
    for (const [bucket, count] of latencies) this.buckets.set(bucket, (this.buckets.get(bucket) ?? 0) + count * scale);
    return this;
  }

  sample(): LoadSample {
    return { totals: this.totals, latencies: [...this.buckets].sort(([a], [b]) => a - b) };
  }

  rates() {
    const { totals, latencies } = this.sample();
    const meanMs = (kind: number) =>
      totals[REQUESTS + kind] === 0 ? null : round(totals[ELAPSED_MS + kind]! / totals[REQUESTS + kind]!, 3);
    return {
      readIops: round(totals[REQUESTS + IO_READ]!, 1),
      writeIops: round(totals[REQUESTS + IO_WRITE]!, 1),
      otherIops: round(totals[REQUESTS + IO_FLUSH]! + totals[REQUESTS + IO_ZERO]!, 1),
      readBytesPerSecond: Math.round(totals[BYTES + IO_READ]!),
      writeBytesPerSecond: Math.round(totals[BYTES + IO_WRITE]!),
      readLatencyMs: meanMs(IO_READ),
      writeLatencyMs: meanMs(IO_WRITE),
      p50Ms: quantileMs(latencies, 0.5),
      p99Ms: quantileMs(latencies, 0.99),
    };
  }
}

/** Interpolates within the bucket that contains the quantile. `latencies` must be sorted. */
function quantileMs(latencies: LoadSample['latencies'], quantile: number): number | null {
  let rank = quantile * latencies.reduce((sum, [, count]) => sum + count, 0);
  for (const [bucket, count] of latencies) {
    if (rank <= count) {
      const startMs = bucketStartMs(bucket);
      return round(startMs + ((bucketStartMs(bucket + 1) - startMs) * rank) / count, 3);
    }
    rank -= count;
  }
  return null;
}

function round(value: number, digits: number): number {
  return Number(value.toFixed(digits));
}
