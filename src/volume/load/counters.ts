/** The I/O counters of one volume in one process. Counting a request takes four additions and no allocation. */
import type { VolumeId } from '../../base/index.ts';
import { IO_WRITE } from '../device.ts';

/** The offsets in an array of totals. Each of the first three is followed by one value per I/O kind. */
export const REQUESTS = 0;
export const BYTES = 4;
export const ELAPSED_MS = 8;
export const FAILED = 12;
export const THROTTLED_REQUESTS = 13;
export const THROTTLED_MS = 14;
export const TOTALS = 15;

/** Latency buckets divide each power of two of microseconds into four. */
const BUCKETS = 116;
/** About 18 minutes. A longer latency counts as this one. */
export const MAX_MICROSECONDS = 2 ** 30 - 1;

export function latencyBucket(microseconds: number): number {
  if (microseconds < 4) return microseconds;
  const shift = 29 - Math.clz32(microseconds);
  return 4 * shift + (microseconds >> shift);
}

/** Returns the inclusive lower bound of a bucket, which is the exclusive upper bound of the one before. */
export function bucketStartMs(bucket: number): number {
  return (bucket < 4 ? bucket : (4 + (bucket & 3)) * 2 ** ((bucket >> 2) - 1)) / 1000;
}

/** Returns the number of successful requests of all kinds. */
export function requestsIn(totals: ArrayLike<number>): number {
  return totals[REQUESTS]! + totals[REQUESTS + 1]! + totals[REQUESTS + 2]! + totals[REQUESTS + 3]!;
}

export class VolumeCounters {
  readonly id: VolumeId;
  /** The clients that are attached to this process. */
  clients = 0;
  /** These only grow. Each reader keeps a mark of the values that it has consumed. */
  readonly totals = new Float64Array(TOTALS);
  /** The reads and writes by latency bucket. */
  readonly latencies = new Uint32Array(BUCKETS);

  constructor(id: VolumeId) {
    this.id = id;
  }

  /**
   * Only successful requests count, so that a request that is resubmitted after a failure counts once. The latency must
   * be an integer: V8 allocates a fractional argument on the heap.
   */
  succeeded(kind: number, bytes: number, microseconds: number): void {
    const { totals } = this;
    totals[REQUESTS + kind]!++;
    totals[BYTES + kind]! += bytes;
    totals[ELAPSED_MS + kind]! += microseconds / 1000;
    if (kind <= IO_WRITE) this.latencies[latencyBucket(microseconds)]!++;
  }

  /** Counts one wait for the volume's I/O limits, and the requests that had not waited before. */
  throttled(requests: number, waitMs: number): void {
    this.totals[THROTTLED_REQUESTS]! += requests;
    this.totals[THROTTLED_MS]! += waitMs;
  }

  failed(): void {
    this.totals[FAILED]!++;
  }
}
