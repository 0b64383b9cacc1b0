/**
 * Avoids a cache disk that meets its deadline, but is slower than the store.
 *
 * A *sample* is the median duration of a few reads. A slow sample of the disk starts a *trial*, which sends all hits to
 * the store until that has a sample too. Both therefore come from the same load. If the store is clearly faster, the
 * disk has lost, and rests. Its first rests are short, because a burst of fills slows a good disk down too.
 */
import type { Clock } from '../../base/index.ts';
import type { CacheMonitor } from './monitor.ts';

const SAMPLE_READS = 16;
/** A disk that is faster than this needs no trial. */
const SLOW_MS = 4;
/** The store wins a trial if it is faster by this factor. */
const MARGIN = 1.5;
/** A stalled store must not take more hits than this. */
const MAX_TRIAL_READS = 128;
/** The rest after the first loss. It doubles with each further one. */
const FIRST_REST_MS = 100;
const REPORTED_LOSSES = 5;
/** The longest time for which the result of a trial holds. */
const RESULT_MS = 10_000;

export class DiskPace {
  private readonly clock: Clock;
  private readonly monitor: CacheMonitor;
  private durations: number[] = [];
  private trial: { readonly diskMs: number; readonly durations: number[]; started: number } | null = null;
  /** The consecutive trials that the disk has lost. */
  private losses = 0;
  private resultEndMs = 0;

  constructor(clock: Clock, monitor: CacheMonitor) {
    this.clock = clock;
    this.monitor = monitor;
  }

  isResting(nowMs: number): boolean {
    return this.losses > 0 && nowMs < this.resultEndMs;
  }

  diskRead(startedMs: number): void {
    const nowMs = this.clock.nowMs();
    if (this.trial !== null || nowMs < this.resultEndMs || this.durations.push(nowMs - startedMs) < SAMPLE_READS)
      return;
    const diskMs = median(this.durations);
    this.durations = [];
    if (diskMs > SLOW_MS) this.trial = { diskMs, durations: [], started: 0 };
    else this.losses = 0;
  }

  /** Returns null unless a hit must go to the store. The caller must call the result when that read has ended. */
  divert(startedMs: number): (() => void) | null {
    const { trial } = this;
    if (trial === null || trial.durations.length >= SAMPLE_READS || trial.started === MAX_TRIAL_READS) return null;
    trial.started++;
    return () => {
      const nowMs = this.clock.nowMs();
      if (trial.durations.push(nowMs - startedMs) < Math.max(SAMPLE_READS, trial.started)) return;
      const hasLost = trial.diskMs > MARGIN * median(trial.durations);
      this.losses = hasLost ? this.losses + 1 : 0;
      if (this.losses >= REPORTED_LOSSES) this.monitor.report('its disk is slower than the store');
      this.resultEndMs = nowMs + (hasLost ? Math.min(RESULT_MS, FIRST_REST_MS * 2 ** (this.losses - 1)) : RESULT_MS);
      this.trial = null;
    };
  }
}

const median = (values: number[]) => values.sort((a, b) => a - b)[values.length >> 1]!;
