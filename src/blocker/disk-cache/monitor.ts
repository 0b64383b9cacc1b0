/** The counters of the disk cache, and its problems, which become a health finding. */
import type { Clock, Log } from '../../base/index.ts';

/** A problem is reported for this long after its last occurrence. */
const PROBLEM_MS = 10 * 60_000;
const STALL_MS = 5_000;

export class CacheMonitor {
  hits = 0;
  misses = 0;
  writtenBytes = 0;
  errors = 0;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly waits = new Set<{ readonly sinceMs: number }>();
  private last: { readonly problem: string; readonly atMs: number } | null = null;

  constructor(clock: Clock, log: Log) {
    this.clock = clock;
    this.log = log;
  }

  get problem(): string | null {
    const nowMs = this.clock.nowMs();
    const [oldest] = this.waits;
    if (oldest !== undefined && nowMs - oldest.sinceMs > STALL_MS) return 'its disk does not respond';
    return this.recentProblem(nowMs);
  }

  report(problem: string): void {
    const atMs = this.clock.nowMs();
    if (this.recentProblem(atMs) !== problem) this.log.warn({ problem }, 'the disk cache has a problem');
    this.last = { problem, atMs };
  }

  /** Counts and reports an error. */
  fail(error: unknown): void {
    this.errors++;
    this.report(error instanceof Error ? error.message : String(error));
  }

  /** Reports a stall if the operation takes long. */
  async watch<Result>(operation: Promise<Result>): Promise<Result> {
    const wait = { sinceMs: this.clock.nowMs() };
    this.waits.add(wait);
    try {
      return await operation;
    } finally {
      this.waits.delete(wait);
    }
  }

  private recentProblem(nowMs: number): string | null {
    return this.last !== null && nowMs - this.last.atMs < PROBLEM_MS ? this.last.problem : null;
  }
}
