/**
 * A member's in-memory state, and the role transitions that any part of the core can trigger. One `RaftCore` owns it.
 * The functions in `election.ts`, `leader.ts`, `follower.ts` and `reads.ts` update it one event at a time.
 */
import { assert, broken, type Prng } from '../../base/index.ts';
import { isOnlyVoter, isVoter } from './configuration.ts';
import type { BatchedLearners } from './learners.ts';
import { RaftLog } from './log.ts';
import type { Progress } from './progress.ts';
import type {
  CoreOptions,
  InitialState,
  LogIndex,
  Message,
  MessageBody,
  NodeId,
  ReadState,
  Role,
  SnapshotMeta,
  Term,
} from './types.ts';

/** A read that waits for a quorum to acknowledge a heartbeat round that started after it. */
export interface PendingRead {
  readonly from: NodeId;
  readonly context: number;
  readonly index: LogIndex;
  readonly round: number;
}

/** Leader-only state, reinitialized in each term. */
export interface Leadership {
  /** Progress of every other member. */
  readonly progress: Map<NodeId, Progress>;
  /** The part of `progress` that receives each entry at once: the voters, and the learners of a small group. */
  readonly eager: Map<NodeId, Progress>;
  /** The rest of `progress`. */
  readonly batched: BatchedLearners;
  heartbeatElapsed: number;
  quorumElapsed: number;
  reads: PendingRead[];
  /** The newest read round. Heartbeats carry it. */
  round: number;
  transferTarget: NodeId | null;
  transferElapsed: number;
  /** Total size of the entries after the commit index. */
  uncommittedBytes: number;
}

export class CoreState {
  readonly id: NodeId;
  readonly options: Required<CoreOptions>;
  readonly log: RaftLog;
  term: Term;
  votedFor: NodeId | null;
  role: Role = 'follower';
  leader: NodeId | null = null;
  /** Non-null if and only if `role` is leader. */
  leadership: Leadership | null = null;
  /** Votes received in the current election or pre-vote. */
  votes = new Map<NodeId, boolean>();
  /** Ticks since the last message from the leader, the last granted vote, or the start of a campaign. */
  electionElapsed = 0;
  /** Randomized on each reset, so that split votes are rare. */
  electionTimeout: number;

  messages: Message[] = [];
  messagesAfterPersist: Message[] = [];
  reads: ReadState[] = [];
  restored: SnapshotMeta | null = null;
  hardStateChanged = false;
  /** The leader has entries or a commit index to send. Checked once per `Ready`, so proposals share one message. */
  flushNeeded = false;
  private readonly random: Prng;

  constructor(id: NodeId, initial: InitialState, options: Required<CoreOptions>, random: Prng) {
    assert(id !== '', 'a member has a name');
    assert(
      options.heartbeatTicks >= 1 && options.electionTicks > 2 * options.heartbeatTicks,
      'an election timeout outlasts two heartbeats',
    );
    this.id = id;
    this.options = options;
    this.random = random;
    this.log = new RaftLog(initial);
    this.term = initial.hardState.term;
    this.votedFor = initial.hardState.votedFor;
    assert(
      this.log.lastTerm <= this.term,
      `the log has entries of term ${this.log.lastTerm}, newer than the stored term ${this.term}`,
    );
    // The first timeout is shorter: after a restart of the whole group there is no leader, and stickiness protects a
    // live one.
    const waitTicks = options.heartbeatTicks + 1 + random.below(options.electionTicks);
    this.electionTimeout = isOnlyVoter(this.log.configuration, id) ? 1 : waitTicks;
  }

  /**
   * True if this member may start an election. That includes a voter demoted or removed by an entry not yet known to be
   * committed (thesis 4.2.2): the remaining voters may lack that entry, and then could not get the votes of the members
   * that have it. Such a member's own vote does not count.
   */
  get mayCampaign(): boolean {
    return this.log.openConfigurations().some((configuration) => isVoter(configuration, this.id));
  }

  /** Sends a message that does not depend on the local disk, without waiting for a write. */
  send(to: NodeId, body: MessageBody, term: Term = this.term): void {
    if (to === this.id) broken(`a ${body.type} to oneself`);
    // With the spread first, V8 clones the body as a whole instead of field by field.
    this.messages.push({ ...body, from: this.id, to, term });
  }

  /** Sends a message once all earlier state changes are durable. */
  sendAfterPersist(to: NodeId, body: MessageBody): void {
    this.messagesAfterPersist.push({ ...body, from: this.id, to, term: this.term });
  }

  becomeFollower(term: Term, leader: NodeId | null): void {
    if (this.leadership !== null) this.refuseReads(this.leadership.reads);
    this.leadership = null;
    this.flushNeeded = false;
    this.role = 'follower';
    this.leader = leader;
    this.setTerm(term);
    this.resetElection();
  }

  setTerm(term: Term): void {
    if (term < this.term) broken(`the term must not decrease: ${term} after ${this.term}`);
    if (term === this.term) return;
    this.term = term;
    this.votedFor = null;
    this.hardStateChanged = true;
  }

  voteFor(id: NodeId): void {
    assert(this.votedFor === null || this.votedFor === id, `one vote per term: ${id} after ${this.votedFor}`);
    if (this.votedFor === id) return;
    this.votedFor = id;
    this.hardStateChanged = true;
  }

  resetElection(): void {
    this.electionElapsed = 0;
    this.electionTimeout = this.options.electionTicks + this.random.below(this.options.electionTicks);
    this.votes = new Map();
  }

  respondToRead(read: Pick<PendingRead, 'from' | 'context'>, index: LogIndex, refused: boolean): void {
    const { from, context } = read;
    if (from === this.id) this.reads.push({ context, index, refused });
    else this.send(from, { type: 'readIndexReply', context, index, refused });
  }

  private refuseReads(reads: readonly PendingRead[]): void {
    for (const read of reads) this.respondToRead(read, 0 as LogIndex, true);
  }
}
