/**
 * Batched replication to the learners of a large group. No quorum waits for a learner, so the leader sends it only
 * committed entries, in rounds: on average at most one per heartbeat interval, whatever the rate of commits. A learner
 * that waits for an entry is served out of turn.
 *
 * This class only decides which learner is served when. It has no effect on safety: to Raft, a batched learner is a
 * follower behind a slow network.
 */
import type { Progress } from './progress.ts';
import type { CoreOptions, LogIndex, NodeId } from './types.ts';

/** The number of rounds that can be saved up for urgent entries. */
const MAX_CREDIT = 3;
/** The number of learners served in one event, so that a round does not occupy the thread. */
const SLICE = 32;

export class BatchedLearners {
  readonly members = new Map<NodeId, Progress>();
  /** The learners that the next flush examines. */
  readonly ready = new Set<NodeId>();
  /** The learners whose turn in the current round is still to come. */
  private readonly queued = new Set<NodeId>();
  private readonly options: CoreOptions;
  private credit = MAX_CREDIT;
  /** True if an urgent entry waits for credit. */
  private isUrgent = false;
  /** The commit index at the start of the last round. */
  private roundIndex = 0;

  constructor(options: CoreOptions) {
    this.options = options;
  }

  get hasQueued(): boolean {
    return this.queued.size > 0;
  }

  add(id: NodeId, progress: Progress): void {
    if (this.members.has(id)) return;
    this.members.set(id, progress);
    this.queued.add(id);
  }

  delete(id: NodeId): void {
    this.members.delete(id);
    this.ready.delete(id);
    this.queued.delete(id);
  }

  /** Serves one learner out of turn, up to `committed`. Ignores other members. */
  expedite(id: NodeId, committed: LogIndex): void {
    const progress = this.members.get(id);
    if (progress === undefined) return;
    progress.dueIndex = committed;
    // One commit may concern hundreds of proposers.
    (this.ready.size < SLICE ? this.ready : this.queued).add(id);
  }

  /** Starts a round now if there is credit, and otherwise at the next heartbeat interval. */
  expediteAll(committed: LogIndex): void {
    if (committed <= this.roundIndex) return;
    if (this.credit > 0) this.startRound(committed);
    else this.isUrgent = true;
  }

  /** Must be called once per heartbeat interval. */
  tick(committed: LogIndex): void {
    // A shell that does not call `release` still completes each round.
    this.release(this.queued.size);
    const { heartbeatTicks, electionTicks } = this.options;
    for (const [id, progress] of this.members) {
      progress.idleTicks += heartbeatTicks;
      // Heartbeat replies restart a lost probe or append, so only a learner with nothing in flight can do without them.
      progress.heartbeatDue = !progress.isSettled || progress.idleTicks >= electionTicks;
      if (progress.heartbeatDue) this.queued.add(id);
    }
    this.credit = Math.min(MAX_CREDIT, this.credit + 1);
    // Ordinary entries use only the credit that could not be saved.
    if (committed > this.roundIndex && (this.isUrgent || this.credit === MAX_CREDIT)) this.startRound(committed);
  }

  /** Makes the next learners of the round ready. */
  release(count = SLICE): void {
    let left = count;
    for (const id of this.queued) {
      if (left-- === 0) return;
      this.queued.delete(id);
      this.ready.add(id);
    }
  }

  private startRound(committed: LogIndex): void {
    this.credit--;
    this.isUrgent = false;
    this.roundIndex = committed;
    for (const [id, progress] of this.members) {
      progress.dueIndex = committed;
      this.queued.add(id);
    }
  }
}
