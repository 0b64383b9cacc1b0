/** Latency histograms in typed arrays, for paths that must not allocate. */

/** The inclusive upper bounds of the buckets. */
export const TIMING_BOUNDS_MS = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000,
] as const;

/** One histogram, as JSON. */
export interface TimingStatistics {
  /** The non-cumulative count of each bucket. The last one counts the samples above all bounds. */
  readonly counts: readonly number[];
  readonly sumMs: number;
}

export class Timings {
  private readonly counts: Float64Array;
  private readonly sumsMs: Float64Array;

  constructor(rows: number) {
    this.counts = new Float64Array(rows * (TIMING_BOUNDS_MS.length + 1));
    this.sumsMs = new Float64Array(rows);
  }

  add(row: number, elapsedMs: number): void {
    let bucket = 0;
    while (bucket < TIMING_BOUNDS_MS.length && elapsedMs > TIMING_BOUNDS_MS[bucket]!) bucket++;
    this.counts[row * (TIMING_BOUNDS_MS.length + 1) + bucket]!++;
    this.sumsMs[row]! += elapsedMs;
  }

  statistics(): TimingStatistics[] {
    const width = TIMING_BOUNDS_MS.length + 1;
    return Array.from(this.sumsMs, (sumMs, row) => ({
      counts: [...this.counts.subarray(row * width, (row + 1) * width)],
      sumMs,
    }));
  }
}
