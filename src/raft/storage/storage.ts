/**
 * The storage interface of `RaftNode`. `level-storage.ts` implements it for production, and simulators have their own.
 */
import type { Entry, HardState, InitialState, LogIndex, SnapshotMeta } from '../core/types.ts';

export interface StateEntry {
  readonly key: string;
  readonly value: Uint8Array;
}

/**
 * State changes applied since the last write, and the log position they lead to. Written atomically with the rest of
 * the batch.
 */
export interface AppliedChanges {
  readonly at: SnapshotMeta;
  /** The last value of each changed key; null deletes. */
  readonly changes: ReadonlyMap<string, Uint8Array | null>;
}

/** A batch that is written atomically and synced. */
export interface StorageBatch {
  readonly hardState: HardState | null;
  /** Consecutive entries. They replace all stored entries from the first one's index on. */
  readonly entries: readonly Entry[];
  readonly applied: AppliedChanges | null;
  /** Position to compact the log to. It must be applied by the end of this batch. */
  readonly compactTo: SnapshotMeta | null;
}

/** Entry count and sum of checksums of a state. Identical on all members that have applied the same log. */
export interface StateDigest {
  readonly count: number;
  readonly sum: number;
}

/** The state at one log position, unaffected by later writes. */
export interface StateView {
  readonly at: SnapshotMeta;
  readonly digest: StateDigest;
  /** Reads about `maxBytes` of entries after `afterKey` (null: from the start), in key order. */
  read(afterKey: string | null, maxBytes: number): Promise<{ readonly entries: StateEntry[]; readonly done: boolean }>;
  close(): Promise<void>;
}

/** The staging area for a snapshot that is being received. */
export interface Staging {
  /** Resolves when the entries are durable. Keys must be in order and unique. */
  add(entries: readonly StateEntry[]): Promise<void>;
  digest(): StateDigest;
  discard(): Promise<void>;
}

export interface RaftStorage {
  readonly initial: InitialState;
  /** Number of times this directory has been opened, including now. Durable before it is used. */
  readonly starts: number;
  /** Reads and verifies the stored state. */
  readState(): Promise<StateEntry[]>;
  /** Writes a batch, one at a time. After a rejection the disk can no longer be trusted. */
  write(batch: StorageBatch): Promise<void>;
  /** Applied index of the stored state. */
  readonly applied: LogIndex;
  view(): Promise<StateView>;
  stage(): Promise<Staging>;
  /** Atomically replaces state and log with a staged snapshot. */
  install(staging: Staging, at: SnapshotMeta, hardState: HardState | null): Promise<void>;
  /** Syncs data that does not need an immediate sync. Called periodically while the disk is idle. */
  settle(): Promise<void>;
  close(): Promise<void>;
}
