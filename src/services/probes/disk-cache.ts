/** Turns the counters of the disk cache into recent rates. */
import type { DiskCacheProbe } from '../../api/probes.ts';
import type { Clock } from '../../base/index.ts';
import type { DiskCacheStatus } from '../../blocker/index.ts';

/** The node's prober samples every 2 s, so the rates cover 4 to 6 s. */
const WINDOW_MS = 4000;
const MARK_MS = 500;

interface Mark extends Pick<DiskCacheStatus, 'hits' | 'misses'> {
  readonly atMs: number;
}

export class DiskCacheWatch {
  private readonly status: () => DiskCacheStatus | undefined;
  private readonly clock: Clock;
  private readonly marks: Mark[];

  constructor(status: () => DiskCacheStatus | undefined, clock: Clock) {
    this.status = status;
    this.clock = clock;
    this.marks = [{ atMs: clock.nowMs(), hits: 0, misses: 0 }];
  }

  /** Returns an empty object if the node has no disk cache. */
  sample(): { diskCache?: DiskCacheProbe } {
    const status = this.status();
    if (status === undefined) return {};
    const { location, sizeBytes, usedBytes, hits, misses, problem, hasDroppedFiles } = status;
    const { marks } = this;
    const atMs = this.clock.nowMs();
    while (marks.length > 1 && atMs - marks[1]!.atMs >= WINDOW_MS) marks.shift();
    const first = marks[0]!;
    if (atMs - marks.at(-1)!.atMs >= MARK_MS) marks.push({ atMs, hits, misses });
    const rateOf = (count: number) => Math.round((count * 10_000) / Math.max(MARK_MS, atMs - first.atMs)) / 10;
    const rates = { hitsPerSecond: rateOf(hits - first.hits), missesPerSecond: rateOf(misses - first.misses) };
    const state = problem === null ? ({ state: 'ok' } as const) : ({ state: 'failing', error: problem } as const);
    return {
      diskCache: {
        ...state,
        location,
        sizeBytes,
        usedBytes,
        hits,
        misses,
        ...rates,
        ...(hasDroppedFiles && { hasDroppedFiles }),
      },
    };
  }
}
