/** How long things took, counted in typed arrays: for paths on which no object may be made. */

/** What is counted together: up to so many milliseconds. */
export const TIMING_BOUNDS_MS = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000,
] as const;

/** One row of them; it travels as JSON. */
export interface TimingFigures {
  /** How many took at most each of the bounds, but more than the one before; the last took longer than all of them. */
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
    let place = 0;
    while (place < TIMING_BOUNDS_MS.length && elapsedMs > TIMING_BOUNDS_MS[place]!) place++;
    this.counts[row * (TIMING_BOUNDS_MS.length + 1) + place]!++;
    this.sumsMs[row]! += elapsedMs;
  }

  figures(): TimingFigures[] {
    const width = TIMING_BOUNDS_MS.length + 1;
    return Array.from(this.sumsMs, (sumMs, row) => ({
      counts: [...this.counts.subarray(row * width, (row + 1) * width)],
      sumMs,
    }));
  }
}
