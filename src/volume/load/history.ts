/**
 * The I/O of this process during the last hour, in memory. Recording sends no message, so its cost does not depend on
 * the size of the cluster. Steps are identified by their age, so the nodes' wall clocks need not agree.
 */
import { batchesOf, type Clock, type VolumeId } from '../../base/index.ts';
import { requestsIn, type VolumeCounters } from './counters.ts';
import { CounterMarks, IDLE } from './marks.ts';
import { type LoadSample, LoadSum } from './rates.ts';

export const HISTORY_STEP_MS = 10_000;
export const HISTORY_STEPS = 360;
/** A step has the samples of this many volumes, those with the most requests. */
export const MAX_STEP_VOLUMES = 50;

export interface HistoryQuery {
  /** The number of steps that one period of the report covers. */
  readonly stride: number;
  /** Without it, the report covers all volumes. */
  readonly id?: VolumeId;
}

/** Consecutive periods, newest first, back to the start of the process at most. Null if a period's I/O is unknown. */
export type HistoryReport = readonly ((LoadSample & { readonly intervalMs: number }) | null)[];

interface Step {
  readonly intervalMs: number;
  readonly total: PackedSample;
  /** All volumes that had I/O, the busiest first. */
  readonly ids: readonly VolumeId[];
  /** The samples of the first of `ids`. */
  readonly samples: readonly PackedSample[];
}

/** The totals, then each bucket and its count. One flat array needs far less memory than the pairs. */
type PackedSample = readonly number[];

export class LoadHistory {
  private readonly clock: Clock;
  private readonly counters: () => Iterable<VolumeCounters>;
  private readonly marks = new CounterMarks();
  /** Newest first. Null for a step that the process has missed in a stall. */
  private steps: (Step | null)[] = [];
  /** The sum of the open step. Until the step ends, it has only the volumes whose counters were dropped. */
  private total = new LoadSum();

  constructor(clock: Clock, counters: () => Iterable<VolumeCounters>) {
    this.clock = clock;
    this.counters = counters;
  }

  /** Records until the process exits. */
  start(): void {
    this.schedule(this.clock.nowMs() + HISTORY_STEP_MS);
  }

  /** Keeps the last I/O of a volume in the total. */
  remove(counters: VolumeCounters): void {
    this.total.add(this.marks.take(counters));
  }

  report({ stride, id }: HistoryQuery): HistoryReport {
    return Array.from(batchesOf(this.steps, stride), (steps) => {
      const sum = new LoadSum();
      let intervalMs = 0;
      for (const step of steps) {
        const sample = step && sampleOf(step, id);
        if (!step || !sample) return null;
        sum.add(sample);
        intervalMs += step.intervalMs;
      }
      return { ...sum.sample(), intervalMs };
    });
  }

  /** The due times are fixed, so that late timers do not add up to a wrong age. */
  private schedule(dueMs: number): void {
    const { clock } = this;
    const startMs = clock.nowMs();
    clock.setTimer(Math.max(0, dueMs - startMs), () => {
      const nowMs = clock.nowMs();
      const missed = Math.max(0, Math.round((nowMs - dueMs) / HISTORY_STEP_MS));
      const step = this.endStep(Math.round(nowMs - startMs));
      const added = missed === 0 ? [step] : new Array<null>(Math.min(missed + 1, HISTORY_STEPS)).fill(null);
      this.steps = [...added, ...this.steps].slice(0, HISTORY_STEPS);
      this.schedule(dueMs + (missed + 1) * HISTORY_STEP_MS);
    });
  }

  private endStep(intervalMs: number): Step {
    const { total } = this;
    this.total = new LoadSum();
    const busy: { id: VolumeId; sample: LoadSample }[] = [];
    for (const counters of this.counters()) {
      const sample = this.marks.take(counters);
      if (sample === IDLE) continue;
      total.add(sample);
      busy.push({ id: counters.id, sample });
    }
    busy.sort((a, b) => requestsIn(b.sample.totals) - requestsIn(a.sample.totals));
    const samples = busy.slice(0, MAX_STEP_VOLUMES).map(({ sample }) => pack(sample));
    return { intervalMs, total: pack(total.sample()), ids: busy.map(({ id }) => id), samples };
  }
}

/** Returns null for a volume that had I/O, but was not among the busiest. */
function sampleOf({ total, ids, samples }: Step, id: VolumeId | undefined): LoadSample | null {
  if (id === undefined) return unpack(total);
  const place = ids.indexOf(id);
  if (place === -1) return IDLE;
  return place < samples.length ? unpack(samples[place]!) : null;
}

function pack({ totals, latencies }: LoadSample): PackedSample {
  return totals.concat(...latencies);
}

function unpack(packed: PackedSample): LoadSample {
  const { length } = IDLE.totals;
  const latencies: [number, number][] = [];
  for (let at = length; at < packed.length; at += 2) latencies.push([packed[at]!, packed[at + 1]!]);
  return { totals: packed.slice(0, length), latencies };
}
