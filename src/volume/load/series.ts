/**
 * Attributes I/O to a limited number of metric series. At each scrape, the I/O since the previous one is added either
 * to the volume's own series or to the shared one. No series ever decreases, and no request is in two of them.
 */
import type { Clock, VolumeId } from '../../base/index.ts';
import { requestsIn, TOTALS, type VolumeCounters } from './counters.ts';

/** Requests lose half their weight in the choice of volumes within this time. */
const HALF_LIFE_MS = 60_000;
/** A volume displaces another only if it is this much busier, so that similar volumes do not alternate. */
const DISPLACEMENT_FACTOR = 2;

/** The arrays are indexed as the totals of `VolumeCounters`. */
export interface SeriesReport {
  readonly volumes: readonly { readonly id: VolumeId; readonly clients: number; readonly totals: readonly number[] }[];
  /** The sum of the I/O that is in no volume's own series. */
  readonly other: readonly number[];
}

interface Series {
  /** The volume's totals at the previous scrape. */
  readonly mark: Float64Array;
  /** The values of the volume's own series. They pause while it is not exported. */
  readonly values: Float64Array;
  recentRequests: number;
  isExported: boolean;
}

export class VolumeSeries {
  private readonly clock: Clock;
  private readonly series = new Map<VolumeCounters, Series>();
  private readonly other = new Float64Array(TOTALS);
  private scrapedMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  add(counters: VolumeCounters): void {
    const [mark, values] = [new Float64Array(TOTALS), new Float64Array(TOTALS)];
    this.series.set(counters, { mark, values, recentRequests: 0, isExported: false });
  }

  /** Ends a volume's series. Its I/O since the previous scrape goes to the shared one. */
  remove(counters: VolumeCounters): void {
    const series = this.series.get(counters);
    if (series) consume(counters.totals, series.mark, this.other);
    this.series.delete(counters);
  }

  scrape(limit: number): SeriesReport {
    this.choose(limit);
    const volumes: SeriesReport['volumes'][number][] = [];
    for (const [{ id, clients, totals }, { mark, values, isExported }] of this.series) {
      consume(totals, mark, isExported ? values : this.other);
      if (isExported) volumes.push({ id, clients, totals: [...values] });
    }
    return { volumes, other: [...this.other] };
  }

  private choose(limit: number): void {
    const nowMs = this.clock.nowMs();
    const decay = 0.5 ** ((nowMs - this.scrapedMs) / HALF_LIFE_MS);
    this.scrapedMs = nowMs;
    const ranked = Array.from(this.series, ([{ totals }, series]) => {
      series.recentRequests = series.recentRequests * decay + requestsIn(totals) - requestsIn(series.mark);
      // The added 1 keeps an idle volume from displacing another idle one.
      return { series, weight: (series.recentRequests + 1) * (series.isExported ? DISPLACEMENT_FACTOR : 1) };
    }).sort((a, b) => b.weight - a.weight);
    for (const [place, { series }] of ranked.entries()) series.isExported = place < limit;
  }
}

/** Adds the growth of `totals` since `mark` to `target`, and advances the mark. */
function consume(totals: Float64Array, mark: Float64Array, target: Float64Array): void {
  for (let at = 0; at < TOTALS; at++) target[at]! += totals[at]! - mark[at]!;
  mark.set(totals);
}
