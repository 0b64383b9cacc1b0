/**
 * Inputs (messages, ticks, proposals) and outputs (`Ready`) of the Raft core. All types are plain data, so a shell can
 * store or transmit them and a simulator can reorder them.
 *
 * Sources: Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm" (extended version), and Ongaro's
 * thesis (pre-vote 9.6, leadership transfer 3.10, ReadIndex 6.4, joint consensus 4.3, client sessions 6.3).
 */

declare const brand: unique symbol;
type Branded<Name extends string> = number & { readonly [brand]: Name };

export type Term = Branded<'Term'>;
/** Position in the log; the first entry is 1. */
export type LogIndex = Branded<'LogIndex'>;
/** A member's stable name. It is unique in the group and must never be reused for another machine. */
export type NodeId = string;

export type EntryKind =
  /** A command for the state machine. */
  | 'command'
  /** Appended by each new leader, so that entries of older terms commit. */
  | 'noop'
  /** `data` is an encoded `Configuration`. */
  | 'configuration';

/** An entry that has no index and term yet. */
export interface ProposalEntry {
  readonly kind: EntryKind;
  /** Immutable once the entry is created. */
  readonly data: Uint8Array;
  /**
   * The proposing client, its session and the proposal's sequence number, which together deduplicate retries. Empty and
   * 0 for entries that need no session.
   */
  readonly clientId: string;
  readonly session: number;
  readonly sequence: number;
  /** The client will never retry lower sequence numbers, so their results can be discarded. */
  readonly acknowledged: number;
}

export interface Entry extends ProposalEntry {
  readonly index: LogIndex;
  readonly term: Term;
}

/**
 * The membership of a group. In a joint configuration `outgoing` is not empty, and decisions need both majorities. Each
 * list is sorted.
 */
export interface Configuration {
  readonly voters: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Outgoing voters that become learners when the group leaves the joint configuration. */
  readonly learnersNext: readonly NodeId[];
}

/**
 * State that must be durable before any dependent message of the same `Ready` is sent. It omits the commit index: a
 * restarted member starts from its applied index and gets the rest from the leader.
 */
export interface HardState {
  readonly term: Term;
  readonly votedFor: NodeId | null;
}

/** A log position and the configuration in effect there. */
export interface SnapshotMeta {
  readonly index: LogIndex;
  readonly term: Term;
  readonly configuration: Configuration;
}

interface MessageBase {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The sender's term. For `preVote` and a granted `preVoteReply`, the proposed term. */
  readonly term: Term;
}

export type MessageBody =
  | {
      readonly type: 'preVote' | 'vote';
      readonly lastIndex: LogIndex;
      readonly lastTerm: Term /** Set during a leadership transfer to override leader stickiness. */;
      readonly force: boolean;
    }
  | { readonly type: 'preVoteReply' | 'voteReply'; readonly granted: boolean }
  | {
      readonly type: 'append';
      readonly previousIndex: LogIndex;
      readonly previousTerm: Term;
      readonly entries: readonly Entry[];
      readonly commit: LogIndex;
      /**
       * The append only carries a commit index and needs no acknowledgement. A rejection is still sent, because it
       * shows that an earlier append was lost.
       */
      readonly quiet: boolean;
    }
  | {
      readonly type: 'appendReply';
      readonly rejected: boolean;
      /** If accepted, the last durable matching index. If rejected, the `previousIndex` of the rejected append. */
      readonly index: LogIndex;
      /** If rejected, the index at which the leader should probe next, and the follower's term at that index. */
      readonly hintIndex: LogIndex;
      readonly hintTerm: Term;
    }
  | {
      readonly type: 'heartbeat';
      readonly commit: LogIndex /** The newest read round, which the reply acknowledges; 0 for none. */;
      readonly round: number;
    }
  | { readonly type: 'heartbeatReply'; readonly round: number }
  /**
   * From the leader's core to its shell: send a snapshot to `to`. From the receiver's shell to its core: the snapshot
   * is fully staged.
   */
  | { readonly type: 'snapshot'; readonly snapshot: SnapshotMeta }
  | { readonly type: 'timeoutNow' }
  /** A proposal forwarded to the leader. */
  | { readonly type: 'propose'; readonly entries: readonly ProposalEntry[] }
  /**
   * A read request forwarded to the leader, and its reply. The requester chooses `context` and must never reuse it,
   * even after a restart.
   */
  | { readonly type: 'readIndex'; readonly context: number }
  | { readonly type: 'readIndexReply'; readonly context: number; readonly index: LogIndex; readonly refused: boolean }
  /** A leadership transfer request forwarded to the leader. */
  | { readonly type: 'transferLeader'; readonly target: NodeId };

export type Message = MessageBase & MessageBody;
export type MessageOf<Type extends Message['type']> = Extract<Message, { readonly type: Type }>;

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

/**
 * A read that can be served once the state machine has applied `index`. A refused read must be retried: there was no
 * leader, or it had not committed an entry of its term yet.
 */
export interface ReadState {
  readonly context: number;
  readonly index: LogIndex;
  readonly refused: boolean;
}

export type RefusalReason =
  /** No leader is known. */
  | 'no-leader'
  /** The leader's uncommitted log is full. */
  | 'overloaded'
  /** A leadership transfer is in progress. */
  | 'transferring';

/**
 * One batch of effects. The shell may send `messages` immediately. It then persists `hardState`, `snapshot` and
 * `entries`, truncating the log from the first entry's index. Only after that does it send `messagesAfterPersist` and
 * call `persisted` with the index and term of this batch's last entry, so an overwritten write is never credited to
 * newer entries. It applies `committed` in order and calls `applied`.
 *
 * Batches must be persisted in the order they were taken. The next batch may be taken while the disk is still busy, so
 * a leader's own write runs in parallel with replication.
 *
 * `messagesAfterPersist` includes messages to the member itself (a candidate's own vote), which the shell passes back
 * to `step`.
 */
export interface Ready {
  /** Null if unchanged since the last batch. */
  readonly hardState: HardState | null;
  /** Entries to persist. May be empty. */
  readonly entries: readonly Entry[];
  /** A snapshot to install before `entries`, replacing state and log. The shell has already staged its data. */
  readonly snapshot: SnapshotMeta | null;
  readonly messages: readonly Message[];
  readonly messagesAfterPersist: readonly Message[];
  /** Entries that are durable on a quorum, but not necessarily on this member. Each is delivered once, in order. */
  readonly committed: readonly Entry[];
  readonly reads: readonly ReadState[];
}

/** Timeouts and limits. All but `electionTicks` and `heartbeatTicks` may differ between members. */
export interface CoreOptions {
  /**
   * The election timeout. A follower campaigns after one to two times this long without contact from a leader. A leader
   * steps down after this long without contact from a quorum.
   */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Maximum size of the entries in one append message. A larger entry is sent alone. */
  readonly maxAppendBytes: number;
  /** Maximum number and size of in-flight append messages per follower. */
  readonly maxInflightAppends: number;
  readonly maxInflightBytes: number;
  /** Maximum size of uncommitted entries. Above it, proposals are rejected with `overloaded`. */
  readonly maxUncommittedBytes: number;
  /** Maximum size of the committed entries in one `Ready`. */
  readonly maxCommittedBytes: number;
  /**
   * Up to this many learners are replicated to like voters. If there are more, they all receive committed entries in
   * batches, and one heartbeat per election timeout. Default 8.
   */
  readonly maxEagerLearners?: number;
}

export const DEFAULT_CORE_OPTIONS: Required<CoreOptions> = {
  electionTicks: 10,
  heartbeatTicks: 2,
  maxAppendBytes: 256 * 1024,
  maxInflightAppends: 128,
  maxInflightBytes: 8 * 1024 * 1024,
  maxUncommittedBytes: 32 * 1024 * 1024,
  maxCommittedBytes: 1024 * 1024,
  maxEagerLearners: 8,
};

/** The state that the shell loaded from disk. A member that is waiting to be added has an empty `configuration`. */
export interface InitialState {
  readonly hardState: HardState;
  /** The last compacted position. The log starts after it. */
  readonly base: SnapshotMeta;
  /** The entries after `base`, without gaps. */
  readonly entries: readonly Entry[];
  /** Applied index of the stored state machine. Entries up to it are therefore committed. */
  readonly applied: LogIndex;
}
