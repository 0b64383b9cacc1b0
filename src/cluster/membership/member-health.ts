/**
 * Tracks for how long each member has been healthy or unhealthy. Every node does so for the members to which it has a
 * standing link, so a new leader already has each voter's time of death, and an election restarts no timer.
 */
import type { CoreStatus } from '../../raft/index.ts';
import type { MemberView } from './membership-plan.ts';

/** A learner must be healthy for this part of `replaceAfterMs` before it replaces a voter. */
const STABLE_PART = 1 / 6;

export interface HealthTiming {
  /** How long a voter must be unhealthy before a learner replaces it. */
  readonly replaceAfterMs: number;
  /** A member is unhealthy if it lacks an entry that was committed this long ago. */
  readonly maxLagMs: number;
}

type RaftView = Pick<CoreStatus, 'id' | 'role' | 'term' | 'commitIndex' | 'progress'>;

interface Period {
  readonly isHealthy: boolean;
  readonly sinceMs: number;
}

export class MemberHealth {
  private readonly timing: HealthTiming;
  private periods = new Map<string, Period>();
  /** The commit index at each observation in which this node led, for the last `maxLagMs` and one before. */
  private commits: { readonly atMs: number; readonly term: number; readonly index: number }[] = [];
  /** The index that a healthy member has. Null unless this node has led for `maxLagMs`. */
  private dueIndex: number | null = null;
  private nowMs = 0;

  constructor(timing: HealthTiming) {
    this.timing = timing;
  }

  /** Must be called periodically. Members other than `names` are forgotten. */
  observe(nowMs: number, raft: RaftView, names: Iterable<string>, isConnected: (name: string) => boolean): void {
    this.nowMs = nowMs;
    this.noteCommit(raft);
    const periods = new Map<string, Period>();
    for (const name of names) {
      const hasLog = (raft.progress.get(name)?.match ?? 0) >= (this.dueIndex ?? 0);
      const isHealthy = name === raft.id || (hasLog && isConnected(name));
      const last = this.periods.get(name);
      periods.set(name, last?.isHealthy === isHealthy ? last : { isHealthy, sinceMs: nowMs });
    }
    this.periods = periods;
  }

  /** Returns `undecided` for all members until this node has led for long enough to judge their replication. */
  of(name: string): MemberView['health'] {
    const period = this.periods.get(name);
    if (period === undefined || this.dueIndex === null) return 'undecided';
    const part = (this.nowMs - period.sinceMs) / this.timing.replaceAfterMs;
    if (period.isHealthy) return part >= STABLE_PART ? 'stable' : 'undecided';
    return part >= 1 ? 'failed' : 'undecided';
  }

  private noteCommit({ role, term, commitIndex }: RaftView): void {
    if (role !== 'leader' || this.commits[0]?.term !== term) this.commits = [];
    if (role === 'leader') this.commits.push({ atMs: this.nowMs, term, index: commitIndex });
    const due = this.commits.findLastIndex(({ atMs }) => this.nowMs - atMs >= this.timing.maxLagMs);
    this.dueIndex = this.commits[due]?.index ?? null;
    if (due > 0) this.commits.splice(0, due);
  }
}
