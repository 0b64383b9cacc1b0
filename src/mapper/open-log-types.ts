/** The options, callbacks and internal types of an open log. */
import type { ArchipelagoError, Epoch, Generation, Log, PageRef, VolumeId } from '../base/index.ts';
import type { Takeover } from '../blocker/index.ts';
import type { ExpectedLog } from '../registry/index.ts';
import type { CheckpointPage } from './core/checkpoint.ts';
import type { FrameWriter } from './core/journal.ts';
import type { Replay } from './core/replay.ts';
import type { EntryChange, GenerationChange, KeysChange, LoggedChange, VolumeHeader } from './core/types.ts';
import type { EndRecorder } from './durable-end.ts';

export interface LogPage extends CheckpointPage {
  /** The page must not be written before all earlier ones are in the store. */
  readonly isBarrier?: boolean;
}

/** The output of one checkpoint. */
export interface LogCheckpoint {
  /** Iterated again after a failure, and must then yield the same pages. */
  readonly pages: Iterable<LogPage> | AsyncIterable<LogPage>;
  /** The new root of the content. Valid at the latest once `pages` has been iterated. */
  readonly root: PageRef | null;
  /** The first sequence number of the next checkpoint in the same generation. */
  readonly nextSequence: number;
}

/** The data structure whose changes a log records, and into whose pages the journal is checkpointed. */
export interface LogContent<Change extends ContentChange> {
  /** The journal size that triggers a checkpoint. Replay after a crash reads at most a small multiple of it. */
  readonly checkpointAfterBytes: number;
  /** A journal up to this size is not worth a checkpoint before a handover or a snapshot point. */
  readonly smallJournalBytes: number;
  /** Concurrent page writes during a checkpoint. */
  readonly pageWrites: number;
  /** Each change depends on all earlier ones, so queued changes fail when an earlier one fails. */
  readonly isOrdered: boolean;
  /**
   * The data that a change refers to is durable before the change is recorded, so one journal sync makes the change
   * durable.
   */
  readonly isSelfContained: boolean;
  /** Returns true if a replayed change belongs to this kind of content. */
  takes(change: ContentChange): change is Change;
  /** Concurrently loads the pages that the replay of these changes will need. Never rejects. */
  prefetch?(changes: readonly LoggedChange[]): Promise<void>;
  /** Returns false if memory has no space for the change. Must return true after a checkpoint. */
  admits?(change: Change): boolean;
  /** Returns false if a page is not loaded; `apply` is then called instead. */
  applyNow(change: Change): boolean;
  apply(change: Change): Promise<void>;
  /** Encodes the changes since the last checkpoint as new pages, with ids in `generation` from `firstSequence` on. */
  checkpoint(generation: Generation, firstSequence: number): LogCheckpoint;
  /** Called when the pages of the checkpoint are in the store. */
  written(checkpoint: LogCheckpoint): void;
}

export type ContentChange = EntryChange | KeysChange;

/**
 * Notified once a change is in both the journal and the content. After an error it is in neither, unless the log has
 * `failed`: a successor may then have the change, so its data must stay intact.
 */
export interface RecordWaiter {
  recorded(error: ArchipelagoError | null): void;
}

export interface OpenLogOptions {
  readonly takeover: Takeover;
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  /** The root to use if there is no header: that of a clone's parent snapshot. */
  readonly initialRoot: PageRef | null;
  /**
   * The source of ids for new block objects and pages: a generation allocated with this epoch or, after a clean
   * handover, the previous owner's generation and its next page sequence number.
   */
  readonly naming: { readonly generation: Generation } | { readonly nextPageSequence: number };
  /** Determines whether unsynced journal frames are valid: they are only under the boot that wrote them. */
  readonly bootId: string;
  /** A log that holds less than this is `corrupt`. */
  readonly expected?: ExpectedLog | null;
  /** Receives the durable end of the log. */
  readonly ends?: EndRecorder;
  /** Called after each attempt to write a header, and after this owner's last write. Both can leave garbage. */
  readonly onGarbageEvent?: (() => void) | undefined;
  readonly log: Log;
}

/** The header and journal that a takeover found. */
export interface RecoveredLog {
  readonly header: VolumeHeader;
  readonly replay: Replay;
  /** The epoch of the last owner that recorded its ownership; null if there was none. */
  readonly recorded: Epoch | null;
}

/** The state of the log at a snapshot point. */
export interface SnapshotPoint {
  readonly root: PageRef | null;
  /** Resolves when the root, everything that it references and the header are durable. */
  readonly durable: Promise<void>;
}

export interface UnfinishedCheckpoint {
  readonly checkpoint: LogCheckpoint;
  readonly header: Omit<VolumeHeader, 'root'>;
}

/** The content of one journal frame. */
export interface Batch<Change extends ContentChange = ContentChange> {
  readonly changes: (Change | GenerationChange)[];
  readonly waiters: (RecordWaiter | null)[];
  syncMarker: SyncMarkerRequest | null;
}

/**
 * A request for a sync marker: the first `covered` frames of `writer`'s segment and all earlier segments were synced,
 * together with the data that they refer to.
 */
export interface SyncMarkerRequest {
  readonly writer: FrameWriter;
  readonly covered: number;
  /** The marker is left out unless its frame starts before this offset. */
  readonly limitBytes: number;
  isWritten: boolean;
  readonly waiter: RecordWaiter;
}

export const newBatch = <Change extends ContentChange>(): Batch<Change> => ({
  changes: [],
  waiters: [],
  syncMarker: null,
});
