/**
 * Measures the I/O of this process in consecutive windows of about a second. Requests drive the windows, so nothing
 * runs without an observer, and all observers share one measurement. A window never spans two processes or two clocks,
 * so a restart cannot distort a rate.
 */
import type { Clock, VolumeId } from '../../base/index.ts';
import type { VolumeCounters } from './counters.ts';
import { CounterMarks, IDLE } from './marks.ts';
import { type LoadOrder, type LoadSample, LoadSum, weightOf } from './rates.ts';

export const LOAD_WINDOW_MS = 1000;
/** A request ends a window of at least this age. Before that, it gets the previous window. */
const MIN_WINDOW_MS = 750;
/** An older window would average over the past, so it is discarded. */
const MAX_WINDOW_MS = 2000;

/** Selects the busiest volumes, or one volume. */
export type LoadQuery = { readonly limit: number; readonly order: LoadOrder } | { readonly id: VolumeId };

interface VolumeSample extends LoadSample {
  readonly id: VolumeId;
  readonly clients: number;
}

export interface LoadReport {
  readonly intervalMs: number;
  /** Covers all volumes, whichever were selected. */
  readonly total: LoadSample;
  /** Only volumes with clients or with I/O. */
  readonly volumes: readonly VolumeSample[];
}

/** The first window is still open. The caller must repeat its request after this time. */
export interface LoadPending {
  readonly readyInMs: number;
}

export class LoadWindows {
  private readonly clock: Clock;
  private readonly counters: () => Iterable<VolumeCounters>;
  private readonly marks = new CounterMarks();
  private startMs = Number.NEGATIVE_INFINITY;
  private previous: LoadReport | null = null;

  constructor(clock: Clock, counters: () => Iterable<VolumeCounters>) {
    this.clock = clock;
    this.counters = counters;
  }

  report(query: LoadQuery): LoadReport | LoadPending {
    const nowMs = this.clock.nowMs();
    const ageMs = nowMs - this.startMs;
    if (ageMs >= MIN_WINDOW_MS) {
      const report = this.endWindow(ageMs);
      this.previous = ageMs <= MAX_WINDOW_MS ? report : null;
      this.startMs = nowMs;
    }
    if (this.previous === null) return { readyInMs: this.startMs + LOAD_WINDOW_MS - nowMs };
    return { ...this.previous, volumes: select(this.previous.volumes, query) };
  }

  private endWindow(intervalMs: number): LoadReport {
    const total = new LoadSum();
    const volumes: VolumeSample[] = [];
    for (const counters of this.counters()) {
      const { id, clients } = counters;
      const sample = this.marks.take(counters);
      if (sample !== IDLE) total.add(sample);
      if (sample !== IDLE || clients > 0) volumes.push({ id, clients, ...sample });
    }
    return { intervalMs, total: total.sample(), volumes };
  }
}

function select(volumes: readonly VolumeSample[], query: LoadQuery): readonly VolumeSample[] {
  if ('id' in query) return volumes.filter(({ id }) => id === query.id);
  if (volumes.length <= query.limit) return volumes;
  return volumes
    .map((volume) => ({ volume, weight: weightOf(volume.totals, query.order) }))
    .sort((a, b) => b.weight - a.weight)
    .slice(0, query.limit)
    .map(({ volume }) => volume);
}
