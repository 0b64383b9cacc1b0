/**
 * One member of a Raft group as a pure state machine. `step` takes messages, `tick` advances time, and `propose` and
 * similar methods take requests. `takeReady` returns the effects to persist, send and apply (see `Ready` for the
 * order). There is no clock and no I/O, and randomness is injected.
 */
import { ArchipelagoError, assert, broken, type Prng, unreachable } from '../../base/index.ts';
import type { Members } from './configuration.ts';
import {
  campaign,
  handlePreVote,
  handleVote,
  handleVoteReply,
  isSticky,
  preCampaign,
  tickElection,
} from './election.ts';
import { handleAppend, handleHeartbeat, handleSnapshot } from './follower.ts';
import {
  advanceCommit,
  flush,
  handleAppendReply,
  handleHeartbeatReply,
  noteSnapshotArrival,
  noteSnapshotFailure,
  proposeAsLeader,
  proposeConfiguration,
  tickLeader,
  transferLeadership,
} from './leader.ts';
import type { ProgressState } from './progress.ts';
import { handleReadIndex, handleReadIndexReply, requestRead } from './reads.ts';
import { CoreState } from './state.ts';
import {
  type Configuration,
  type CoreOptions,
  DEFAULT_CORE_OPTIONS,
  type Entry,
  type HardState,
  type InitialState,
  type LogIndex,
  type Message,
  type NodeId,
  type ProposalEntry,
  type Ready,
  type RefusalReason,
  type Role,
  type Term,
} from './types.ts';

/**
 * The leader's view of one follower. In state `probe` it searches for the last matching index, in `replicate` it has
 * found that index, and in `snapshot` it is sending a snapshot.
 */
export interface MemberProgress {
  readonly state: ProgressState;
  /** Highest index durable on the follower. A learner has caught up when this is near the leader's `lastIndex`. */
  readonly match: LogIndex;
  /** The next entry to send. */
  readonly next: LogIndex;
  /** True if the follower has responded since the last quorum check, or a batched learner to its last heartbeat. */
  readonly recentlyActive: boolean;
  /** Number of unacknowledged append messages. */
  readonly inflightAppends: number;
}

/**
 * A member's current state. `baseIndex` ≤ `appliedIndex` ≤ `commitIndex` ≤ `lastIndex`, and the log starts after
 * `baseIndex`.
 */
export interface CoreStatus {
  readonly id: NodeId;
  readonly role: Role;
  readonly term: Term;
  readonly votedFor: NodeId | null;
  readonly leader: NodeId | null;
  readonly baseIndex: LogIndex;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /** Highest index durable on this member's disk. */
  readonly persistedIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly configuration: Configuration;
  /** True if the newest configuration is committed and not joint, so no membership change is in progress. */
  readonly membershipSettled: boolean;
  readonly transferTarget: NodeId | null;
  /** Replication progress of the other members. Empty except on the leader. */
  readonly progress: ReadonlyMap<NodeId, MemberProgress>;
}

/**
 * The Raft algorithm. It is deterministic: the same calls with the same `Prng` produce the same effects. It is not
 * re-entrant; every method call is one event. It throws only for a violated invariant (`AssertionFailure`, after which
 * it must not be used) and, from `proposeConfiguration`, for a request that it rejects.
 */
export class RaftCore {
  private readonly state: CoreState;

  constructor(id: NodeId, initial: InitialState, random: Prng, options: Partial<CoreOptions> = {}) {
    this.state = new CoreState(id, initial, { ...DEFAULT_CORE_OPTIONS, ...options }, random);
  }

  /** Advances the logical clock by one tick. */
  tick(): void {
    const { state } = this;
    if (state.leadership !== null) tickLeader(state, state.leadership);
    else tickElection(state);
  }

  /** Starts an election without waiting for a timeout, for example in a single-member group. */
  campaign(): void {
    if (this.state.leadership === null && this.state.mayCampaign) preCampaign(this.state);
  }

  /** Appends commands to the log or forwards them to the leader. Returns null, or the reason for rejecting them all. */
  propose(entries: readonly ProposalEntry[]): RefusalReason | null {
    const { state } = this;
    assert(entries.length > 0 && entries.every((entry) => entry.kind === 'command'), 'only commands are proposed');
    if (state.leadership !== null) return proposeAsLeader(state, state.leadership, entries);
    if (state.leader === null) return 'no-leader';
    state.send(state.leader, { type: 'propose', entries });
    return null;
  }

  /**
   * Requests a read index for a linearizable read. The response arrives in a `Ready` with the same context, unless a
   * message is lost.
   */
  readIndex(context: number): void {
    requestRead(this.state, context);
  }

  /** Starts a membership change and returns the index of its first entry. Leader only, and one change at a time. */
  proposeConfiguration(wanted: Members): LogIndex {
    const { state } = this;
    if (state.leadership === null) throw new ArchipelagoError('unavailable', 'only the leader changes the membership');
    return proposeConfiguration(state, state.leadership, wanted);
  }

  /** Transfers leadership to a voter once it has caught up. The transfer is aborted after an election timeout. */
  transferLeader(target: NodeId): void {
    const { state } = this;
    if (state.leadership !== null) transferLeadership(state, state.leadership, target);
    else if (state.leader !== null) state.send(state.leader, { type: 'transferLeader', target });
  }

  /** Processes one message. The receiving shell steps a `snapshot` message once all of its data is staged. */
  step(message: Message): void {
    const { state } = this;
    if (message.to !== state.id) broken(`a message for ${message.to} came to ${state.id}`);
    switch (message.type) {
      // These four ignore the term: three are requests, and the reply is bound to one request by its context.
      case 'propose':
        if (
          state.leadership !== null &&
          message.entries.length > 0 &&
          message.entries.every(({ kind }) => kind === 'command')
        ) {
          proposeAsLeader(state, state.leadership, message.entries);
        }
        return;
      case 'readIndex':
        handleReadIndex(state, message);
        return;
      case 'readIndexReply':
        handleReadIndexReply(state, message);
        return;
      case 'transferLeader':
        if (state.leadership !== null) transferLeadership(state, state.leadership, message.target);
        return;
      default:
    }
    if (message.term > state.term && !this.catchUp(message)) return;
    if (message.term < state.term) this.handleStaleTerm(message);
    else this.handle(message);
  }

  /** Sends all committed entries to a batched learner now, because it waits for them. Ignores other members. */
  expedite(id: NodeId): void {
    this.state.leadership?.batched.expedite(id, this.state.log.committed);
  }

  /** Sends all committed entries to all batched learners, as soon as the rate limit allows. */
  expediteAll(): void {
    this.state.leadership?.batched.expediteAll(this.state.log.committed);
  }

  /** True on the leader of a group with more than `maxEagerLearners` learners. */
  get hasBatchedLearners(): boolean {
    return (this.state.leadership?.batched.members.size ?? 0) > 0;
  }

  /** True while a round to the batched learners is incomplete, at most until the next heartbeat interval. */
  get hasQueuedLearners(): boolean {
    return this.state.leadership?.batched.hasQueued === true;
  }

  /** Continues the round with a few more learners. */
  releaseLearners(): void {
    this.state.leadership?.batched.release();
  }

  hasReady(): boolean {
    const { state } = this;
    const { log } = state;
    return (
      state.hardStateChanged ||
      this.needsFlush ||
      state.messages.length > 0 ||
      state.messagesAfterPersist.length > 0 ||
      state.reads.length > 0 ||
      state.restored !== null ||
      log.handedOut < log.lastIndex ||
      log.delivered < log.committed
    );
  }

  /** Returns the effects since the last call. The shell must carry them out in the order that `Ready` specifies. */
  takeReady(): Ready {
    const { state } = this;
    const { log } = state;
    if (this.needsFlush && state.leadership !== null) flush(state, state.leadership);
    const entries = log.slice(log.handedOut, log.lastIndex, Number.POSITIVE_INFINITY);
    const committed =
      log.delivered < log.committed ? log.slice(log.delivered, log.committed, state.options.maxCommittedBytes) : [];
    const ready: Ready = {
      hardState: state.hardStateChanged ? this.hardState : null,
      entries,
      snapshot: state.restored,
      messages: state.messages,
      messagesAfterPersist: state.messagesAfterPersist,
      committed,
      reads: state.reads,
    };
    log.handedOut = log.lastIndex;
    log.delivered = (log.delivered + committed.length) as LogIndex;
    state.messages = [];
    state.messagesAfterPersist = [];
    state.reads = [];
    state.restored = null;
    state.hardStateChanged = false;
    state.flushNeeded = false;
    return ready;
  }

  /** Reports that a batch is durable. `index` and `term` are those of its last entry. */
  persisted(index: LogIndex, term: Term): void {
    const { state } = this;
    state.log.notePersisted(index, term);
    if (state.leadership !== null) advanceCommit(state, state.leadership);
  }

  /** Reports that the state machine has applied all entries up to `index`. */
  applied(index: LogIndex): void {
    this.state.log.noteApplied(index);
  }

  /** Returns the size of the in-memory log. */
  logSize(): { readonly entries: number; readonly bytes: number } {
    const { log } = this.state;
    return { entries: log.lastIndex - log.baseIndex, bytes: log.bytes };
  }

  /**
   * Returns the highest index for `compact` that retains a tail of applied entries, within both limits, for slightly
   * lagging followers.
   */
  compactionTarget(keepEntries: number, keepBytes: number): LogIndex {
    return this.state.log.compactionTarget(keepEntries, keepBytes);
  }

  /** Discards the log up to `index`, which must be applied. A follower that needs those entries gets a snapshot. */
  compact(index: LogIndex): void {
    this.state.log.compact(index);
  }

  /** Reports that `to` has received a snapshot up to `index`. The receiver's own reply does too, but may be lost. */
  snapshotArrived(to: NodeId, index: LogIndex): void {
    const { state } = this;
    if (state.leadership === null) return;
    noteSnapshotArrival(state.leadership, to, index);
    state.flushNeeded = true;
  }

  /** Reports that sending a snapshot to `to` failed. */
  snapshotFailed(to: NodeId): void {
    if (this.state.leadership !== null) noteSnapshotFailure(this.state.leadership, to);
  }

  /** Returns the term and configuration at a log index that has not been compacted. */
  metaAt(index: LogIndex): { readonly index: LogIndex; readonly term: Term; readonly configuration: Configuration } {
    const term = this.state.log.termAt(index);
    if (term === null) broken(`index ${index} is not in the log`);
    return { index, term, configuration: this.state.log.configurationAt(index) };
  }

  /** Returns true if the log contains this committed entry. Compacted entries count: they are never truncated. */
  hasCommitted(index: LogIndex, term: Term): boolean {
    const { log } = this.state;
    return index < log.baseIndex || log.matches(index, term);
  }

  /** Returns the entries after the applied index, committed or not. */
  unappliedEntries(): Entry[] {
    const { log } = this.state;
    return log.slice(this.appliedIndex, log.lastIndex, Number.POSITIVE_INFINITY);
  }

  get role(): Role {
    return this.state.role;
  }

  get term(): Term {
    return this.state.term;
  }

  get leader(): NodeId | null {
    return this.state.leader;
  }

  get commitIndex(): LogIndex {
    return this.state.log.committed;
  }

  get lastIndex(): LogIndex {
    return this.state.log.lastIndex;
  }

  get appliedIndex(): LogIndex {
    return this.state.log.applied;
  }

  get baseIndex(): LogIndex {
    return this.state.log.baseIndex;
  }

  get persistedIndex(): LogIndex {
    return this.state.log.persisted;
  }

  get configuration(): Configuration {
    return this.state.log.configuration;
  }

  /** Takes time in proportion to the number of members on a leader. */
  status(): CoreStatus {
    const { state } = this;
    const { log, leadership } = state;
    const progress = new Map<NodeId, MemberProgress>();
    for (const [id, { state: phase, match, next, recentlyActive, inflight }] of leadership?.progress ?? []) {
      progress.set(id, { state: phase, match, next, recentlyActive, inflightAppends: inflight.appends });
    }
    return {
      id: state.id,
      role: state.role,
      term: state.term,
      votedFor: state.votedFor,
      leader: state.leader,
      baseIndex: log.baseIndex,
      commitIndex: log.committed,
      appliedIndex: log.applied,
      persistedIndex: log.persisted,
      lastIndex: log.lastIndex,
      lastTerm: log.lastTerm,
      configuration: log.configuration,
      membershipSettled: log.configuration.outgoing.length === 0 && log.configurationIndex <= log.committed,
      transferTarget: leadership?.transferTarget ?? null,
      progress,
    };
  }

  private get needsFlush(): boolean {
    const { flushNeeded, leadership } = this.state;
    return flushNeeded || (leadership !== null && leadership.batched.ready.size > 0);
  }

  private get hardState(): HardState {
    return { term: this.state.term, votedFor: this.state.votedFor };
  }

  /** Adopts the higher term of a message where appropriate. Returns false if the message must be ignored. */
  private catchUp(message: Message): boolean {
    const { state } = this;
    switch (message.type) {
      case 'preVote':
        return !isSticky(state);
      case 'vote':
        if (!message.force && isSticky(state)) return false;
        state.becomeFollower(message.term, null);
        return true;
      case 'preVoteReply':
        // A granted pre-vote carries a future term that no member has entered yet.
        if (!message.granted) state.becomeFollower(message.term, null);
        return true;
      case 'append':
      case 'heartbeat':
      case 'snapshot':
        state.becomeFollower(message.term, message.from);
        return true;
      default:
        state.becomeFollower(message.term, null);
        return true;
    }
  }

  private handleStaleTerm(message: Message): void {
    const { state } = this;
    switch (message.type) {
      case 'snapshot':
        // A snapshot is committed state, so it is valid under any leader.
        handleSnapshot(state, message);
        return;
      case 'append':
      case 'heartbeat':
        // The sender is the leader of an older term. If a failed campaign left this member in a higher term than the
        // actual leader, this reply makes that leader step down, so that both end up in the same term.
        state.send(message.from, {
          type: 'appendReply',
          rejected: true,
          index: 0 as LogIndex,
          hintIndex: 0 as LogIndex,
          hintTerm: 0 as Term,
        });
        return;
      case 'preVote':
        handlePreVote(state, message);
        return;
      case 'vote':
        state.send(message.from, { type: 'voteReply', granted: false });
        return;
      default:
    }
  }

  /** Handles a message of the current term, or a pre-vote message of a later term. */
  private handle(message: Message): void {
    const { state } = this;
    switch (message.type) {
      case 'preVote':
        handlePreVote(state, message);
        return;
      case 'vote':
        handleVote(state, message);
        return;
      case 'preVoteReply':
      case 'voteReply':
        handleVoteReply(state, message);
        return;
      case 'append':
      case 'heartbeat':
      case 'snapshot':
        this.followLeader(message.from);
        if (message.type === 'append') handleAppend(state, message);
        else if (message.type === 'heartbeat') handleHeartbeat(state, message);
        else handleSnapshot(state, message);
        return;
      case 'appendReply':
        if (state.leadership !== null) handleAppendReply(state, state.leadership, message);
        return;
      case 'heartbeatReply':
        if (state.leadership !== null) handleHeartbeatReply(state, state.leadership, message);
        return;
      case 'timeoutNow':
        if (state.role !== 'leader' && state.mayCampaign) campaign(state, true);
        return;
      case 'propose':
      case 'readIndex':
      case 'readIndexReply':
      case 'transferLeader':
        return;
      default:
        unreachable(message, 'message');
    }
  }

  private followLeader(leader: NodeId): void {
    const { state } = this;
    if (state.role === 'leader') broken(`${leader} and ${state.id} both lead term ${state.term}`);
    if (state.role !== 'follower') state.becomeFollower(state.term, leader);
    if (state.leader !== null && state.leader !== leader)
      broken(`${leader} and ${state.leader} both lead term ${state.term}`);
    state.leader = leader;
    state.electionElapsed = 0;
  }
}
