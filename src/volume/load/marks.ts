/** One reader's position in the counters of each volume. */
import { TOTALS, type VolumeCounters } from './counters.ts';
import type { LoadSample } from './rates.ts';

export const IDLE: LoadSample = { totals: new Array(TOTALS).fill(0), latencies: [] };

export class CounterMarks {
  private readonly marks = new WeakMap<VolumeCounters, Pick<VolumeCounters, 'totals' | 'latencies'>>();

  /** Returns the volume's I/O since the previous call, or `IDLE` itself if there was none. */
  take(counters: VolumeCounters): LoadSample {
    const { totals, latencies: buckets } = counters;
    let mark = this.marks.get(counters);
    if (mark === undefined) {
      mark = { totals: new Float64Array(TOTALS), latencies: new Uint32Array(buckets.length) };
      this.marks.set(counters, mark);
    }
    if (totals.every((value, at) => value === mark.totals[at])) return IDLE;
    const latencies: [number, number][] = [];
    for (let bucket = 0; bucket < buckets.length; bucket++) {
      // A bucket wraps around at 2^32.
      const count = (buckets[bucket]! - mark.latencies[bucket]!) >>> 0;
      if (count > 0) latencies.push([bucket, count]);
    }
    const sample = { totals: IDLE.totals.map((_, at) => totals[at]! - mark.totals[at]!), latencies };
    mark.totals.set(totals);
    mark.latencies.set(buckets);
    return sample;
  }
}
