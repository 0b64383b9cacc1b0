/** What an open log is made from, and what it tells and keeps. */
import type { ArchipelagoError, Epoch, Generation, Log, PageRef, VolumeId } from '../base/index.ts';
import type { Takeover } from '../blocker/index.ts';
import type { ExpectedLog } from '../registry/index.ts';
import type { FoldedPage } from './core/fold.ts';
import type { FrameWriter } from './core/journal.ts';
import type { Replay } from './core/replay.ts';
import type { EntryChange, GenerationChange, NamesChange, VolumeHeader } from './core/types.ts';
import type { EndRecorder } from './noted-end.ts';

/** What one fold has to write. */
export interface LogFold {
  /** Gone through again after a failure: then they are the same. */
  readonly pages: Iterable<FoldedPage> | AsyncIterable<FoldedPage>;
  /** Where the content begins from here on; known once the pages were gone through, at the latest. */
  readonly root: PageRef | null;
  /** The sequence number for the next fold under the same generation. */
  readonly nextSequence: number;
}

/** What changes are recorded of: the journal is folded into its pages. */
export interface LogContent<Change extends ContentChange> {
  /** Journal bytes after which a fold starts by itself; replay after a crash reads a small multiple of it at most. */
  readonly foldAfterBytes: number;
  /** So much is not worth a fold before the next owner, or a cut. */
  readonly smallJournalBytes: number;
  /** Page writes under way at a time during a fold. */
  readonly pageWrites: number;
  /** Each change counts on all that were recorded before: those that wait fail with one that fails. */
  readonly isOrdered: boolean;
  /** What a change speaks of is durable before it is recorded, so one sync of the journal is enough for it to last. */
  readonly isSelfContained: boolean;
  /** Whether a change that was found in the journal is one of this content. */
  takes(change: ContentChange): change is Change;
  /** False when a page is missing in memory: then `apply` does it. */
  applyNow(change: Change): boolean;
  apply(change: Change): Promise<void>;
  /** What has changed since the fold before, as new pages, which are named by `generation` from `firstSequence` on. */
  fold(generation: Generation, firstSequence: number): LogFold;
  /** The store has the pages of that fold. */
  written(fold: LogFold): void;
}

export type ContentChange = EntryChange | NamesChange;

/** Told once a recorded change is in the journal and in the content; with an error, it is in neither. */
export interface RecordWaiter {
  recorded(error: ArchipelagoError | null): void;
}

export interface OpenLogOptions {
  readonly takeover: Takeover;
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  /** Where the content starts when there is no header: a clone's snapshot. */
  readonly initialRoot: PageRef | null;
  /**
   * How new objects and pages are named: by a generation given out with this epoch, or, after a clean handover, as the
   * owner before did, who tells how many pages it has named.
   */
  readonly naming: { readonly generation: Generation } | { readonly nextPageSequence: number };
  /** Tells whether unsynced journal frames can be trusted: they count under the boot that wrote them. */
  readonly bootId: string;
  /** A log with less is `corrupt`. */
  readonly expected?: ExpectedLog | null;
  /** Is told how far the log is durable. */
  readonly ends?: EndRecorder;
  readonly log: Log;
}

/** Header and journal as a takeover found them. */
export interface FoundLog {
  readonly header: VolumeHeader;
  readonly replay: Replay;
  /** The epoch of the last owner that recorded itself; null when there was none. */
  readonly recorded: Epoch | null;
}

/** What a snapshot's cut yields. */
export interface Cut {
  readonly root: PageRef | null;
  /** Resolves when the root, all it refers to and the header are durable. */
  readonly durable: Promise<void>;
}

export interface UnfinishedFold {
  readonly fold: LogFold;
  readonly header: Omit<VolumeHeader, 'root'>;
}

/** What goes into one journal frame. */
export interface Batch<Change extends ContentChange = ContentChange> {
  readonly changes: (Change | GenerationChange)[];
  readonly waiters: (RecordWaiter | null)[];
  mark: Mark | null;
}

/**
 * Asks for a mark: the first `covered` frames of `writer`'s segment, and all segments before it, were synced with what
 * they speak of.
 */
export interface Mark {
  readonly writer: FrameWriter;
  readonly covered: number;
  readonly waiter: RecordWaiter;
}

export const newBatch = <Change extends ContentChange>(): Batch<Change> => ({ changes: [], waiters: [], mark: null });
