/** Options and status types of `RaftNode`. */
import type { ArchipelagoError, Clock, Log, PinnedDirectory, Prng } from '../base/index.ts';
import type { CoreOptions, NodeId, Role } from './core/types.ts';
import type { StateMachine } from './state-machine.ts';
import type { RaftStorage } from './storage/storage.ts';

/** Defaults for `RaftOptions`. The core's defaults are in `DEFAULT_CORE_OPTIONS`. */
export const DEFAULTS = { tickMs: 100, keepEntries: 8192, keepBytes: 16 * 1024 * 1024, snapshotChunkBytes: 128 * 1024 };

/**
 * The transport to the other members, supplied by the application. It must authenticate senders: a frame passed to
 * `RaftNode.receive` must come from the named member.
 */
export interface RaftTransport {
  /**
   * Sends one opaque frame. Its size is at most `maxAppendBytes` plus one command, or `snapshotChunkBytes` plus one
   * value, plus a small header. Delivery is best effort: frames may be lost, delayed, duplicated or reordered, but not
   * altered. The transport takes ownership of `frame`.
   *
   * This is called within the member's own events. It must not throw, and must not call any member in this process
   * before it returns.
   */
  send(to: NodeId, frame: Uint8Array): void;
  /**
   * Called when peers are waiting for the frames just sent and the member may be about to start a disk write, which
   * occupies the thread for a while. A transport that batches frames should send them now. The rules of `send` apply.
   */
  flush?(): void;
}

/**
 * Options of a member. They may differ between members, except for the semantics of commands, `electionTicks` and
 * `heartbeatTicks`.
 */
export interface RaftOptions {
  /** The member's name: non-empty, unique in the group, and never reused for another machine or directory. */
  readonly id: NodeId;
  /** Directory for log, state and watermark, created if missing. A second process that opens it gets `in-use`. */
  readonly directory: string;
  /** Keeps the log in `directory` if that is unmounted or swapped. Writes then wait until it is back. */
  readonly pin?: PinnedDirectory | undefined;
  /**
   * The voters of a new group, identical on each of them. Used only if the directory is empty. Pass an empty list for a
   * member that will be added to an existing group.
   */
  readonly bootstrap: readonly NodeId[];
  /** This member's replica of the state machine. Only Raft may modify it. */
  readonly stateMachine: StateMachine;
  readonly transport: RaftTransport;
  /** A monotonic clock and its timers. */
  readonly clock: Clock;
  readonly log: Log;
  /** Randomizes election timeouts. Each member needs a different seed. */
  readonly random: Prng;
  /** Length of a tick, the unit of all Raft timeouts. Default 100. */
  readonly tickMs?: number;
  /**
   * The election timeout: a member campaigns after one to two times this many ticks without a leader. Must exceed two
   * heartbeats. Default 10.
   */
  readonly electionTicks?: number;
  /** Ticks between heartbeats, at least 1. Default 2. */
  readonly heartbeatTicks?: number;
  /** Limits of the core; see `CoreOptions`. */
  readonly core?: Partial<CoreOptions>;
  /** Number of applied entries retained in memory and on disk for slightly lagging followers. Default 8192. */
  readonly keepEntries?: number;
  /** The same limit in bytes. The lower of the two applies. Default 16 MiB. */
  readonly keepBytes?: number;
  /**
   * Size of a snapshot chunk; its last value may exceed it. Up to eight chunks are in flight per receiver. Default 128
   * KiB.
   */
  readonly snapshotChunkBytes?: number;
  /** Replaces the default storage, LevelDB in `directory`. For simulators. */
  readonly openStorage?: () => Promise<RaftStorage>;
  /**
   * Until this resolves, the member does not respond, vote or campaign, and looks partitioned to its peers. This lets
   * the application first check that the directory was not restored from an older copy. By default the member
   * participates immediately. A rejection is `fatal`.
   */
  readonly admission?: Promise<void>;
  /**
   * Called when this member sees the leader or term change. `leader` is null if none is known. Runs within the member's
   * events and must not throw.
   */
  readonly onLeaderChange?: (leader: NodeId | null, term: number) => void;
  /**
   * Called when the state machine has applied all entries up to `index` and their callers have been resolved. Must not
   * throw.
   */
  readonly onApplied?: (index: number) => void;
  /** Called when the state machine has loaded the state at `index`: on opening, and from a snapshot. Must not throw. */
  readonly onLoaded?: (index: number) => void;
  /**
   * Called when the first entry of a term is applied, in log order with the commands. The log does not record the
   * leader, so it is null if this member is in a later term. Must not throw.
   */
  readonly onTermStarted?: (index: number, term: number, leader: NodeId | null) => void;
  /** Called when an entry that changes the voters is applied, in log order with the commands. Must not throw. */
  readonly onVotersChanged?: (index: number, voters: readonly NodeId[], previous: readonly NodeId[]) => void;
  /** Called with the latency of each synced write of entries or a vote. Must not throw. */
  readonly onSynced?: (elapsedMs: number) => void;
  /** Called when a proposal of this member ends, with null if it was applied. Must not throw. */
  readonly onProposalEnded?: (error: ArchipelagoError | null) => void;
  /**
   * Called once after a disk failure or a violated invariant. The member's state can no longer be trusted, and the
   * process should exit.
   */
  readonly fatal: (error: Error) => void;
}

/** Durable state that a member must never lose, because its peers rely on it. */
export interface DurablePlace {
  /** The newest term on disk, and the vote cast in it. */
  readonly term: number;
  readonly votedFor: NodeId | null;
  /** The last entry that is both known to be committed and on disk. Later entries may still be truncated. */
  readonly index: number;
  readonly indexTerm: number;
}

/** A member's local view of the group, which may be stale. */
export interface RaftStatus {
  readonly id: NodeId;
  readonly role: Role;
  readonly term: number;
  readonly leader: NodeId | null;
  /** Highest index that this member has seen committed. */
  readonly commitIndex: number;
  /** Highest index applied to the local state machine; at most `commitIndex`. */
  readonly appliedIndex: number;
  /** Members of the newest configuration in the log, committed or not. */
  readonly voters: readonly NodeId[];
  readonly learners: readonly NodeId[];
}
