/**
 * The journal of a log that this node owns: batches changes into frames, appends them to segments, and writes the sync
 * markers that record what was flushed.
 *
 * The code between two awaits is atomic. A change is applied only after its frame was appended, so memory never shows a
 * change that a crash of this process would undo.
 */
import { ArchipelagoError, assert, CoalescedRuns, EMPTY, SECTOR_BYTES } from '../base/index.ts';
import { type StoreWaiter, storeCall, type VolumeStore } from '../blocker/index.ts';
import { FrameWriter, type JournalTail } from './core/journal.ts';
import { changesGenerations, changesRegions, type GenerationChange } from './core/types.ts';
import { needsFreeSpace, splitByFreeSpace } from './free-space.ts';
import { OlderSegments } from './older-segments.ts';
import {
  type Batch,
  type ContentChange,
  type LogContent,
  newBatch,
  type OpenLogOptions,
  type RecordWaiter,
  type RecoveredLog,
  type SyncMarkerRequest,
} from './open-log-types.ts';

/** The log whose changes the journal records. */
export interface JournalUser<Change> {
  /** Applies a journaled change. Returns false if that needs an unloaded page; `apply` is then called instead. */
  applyNow(change: Change): boolean;
  apply(change: Change): Promise<void>;
  /** Returns false if the change must wait for a `checkpoint`. */
  admits(change: Change): boolean;
  checkpoint(): Promise<unknown>;
  /** Called when the journal is long enough for a checkpoint. */
  hasGrown(): void;
  /** Called when every later replay will reach `end`, even after a power failure. */
  flushed(end: JournalTail): void;
}

type JournalRules = Pick<
  LogContent<ContentChange>,
  'checkpointAfterBytes' | 'smallJournalBytes' | 'isOrdered' | 'isSelfContained'
>;

export class OpenJournal<Change extends ContentChange> implements StoreWaiter {
  /** The error that stopped the journal, or null. */
  failure: ArchipelagoError | null = null;
  private readonly options: OpenLogOptions;
  private readonly store: VolumeStore;
  private readonly rules: JournalRules;
  private readonly user: JournalUser<Change | GenerationChange>;
  private readonly flushes = new CoalescedRuns(() => this.flushNow());

  private readonly older: OlderSegments;
  private writer: FrameWriter;
  /** The end of the journal, excluding the frame in flight. */
  private tail: JournalTail | null;
  /**
   * The end of this owner's last frame with a record. A frame with only a sync marker is not valid after a power
   * failure.
   */
  private recordTail: JournalTail | null = null;
  /** Frames of the current segment that are known to survive a power failure. */
  private markedFrames = 0;
  /**
   * Frames of the current segment that are synced, with or without a sync marker. For self-contained content the next
   * frame carries the marker, which helps a reader to detect damage.
   */
  private syncedFrames = 0;
  /** The durable length of the current segment. If it is not zero, all earlier segments are durable too. */
  private syncedBytes = 0;
  /** Frames of the current segment that the store has accepted. */
  private appendedFrames = 0;
  /** The last appended frame that has a record. A frame with only a sync marker needs no marker itself. */
  private lastRecordFrame = 0;
  /** Frames in earlier segments may still need a sync marker. */
  private unmarkedBefore: boolean;
  /**
   * The earlier journal was read after the page cache was lost, so it is durable. The first frame must record that,
   * because the original sync markers may have been in the discarded frames.
   */
  private owesSyncMarker: boolean;

  private pending: Batch<Change> = newBatch();
  private appending: Batch<Change> | null = null;
  /** Records from a failed append, which must lead the next append, whenever that happens. */
  private owed: GenerationChange[] = [];
  /** The last append that needed free space failed because the store was full. */
  private isStoreFull = false;
  private scheduled = false;
  /**
   * Blocks new appends while a checkpoint waits for the current one to end and captures the map. Under load an append
   * would otherwise always be in flight.
   */
  private held = false;
  /** Set while appends wait for a checkpoint that frees memory. It never rejects. */
  private stall: Promise<void> | null = null;
  private readonly boundaryWaiters: (() => void)[] = [];

  constructor(
    options: OpenLogOptions,
    { header, replay }: RecoveredLog,
    rules: JournalRules,
    user: JournalUser<Change | GenerationChange>,
  ) {
    this.options = options;
    this.store = options.takeover.store;
    this.rules = rules;
    this.user = user;
    this.older = new OlderSegments(options.takeover.segments, header.segment, rules.smallJournalBytes);
    this.tail = replay.tail;
    this.unmarkedBefore = replay.tail !== null;
    this.owesSyncMarker = options.takeover.isCacheLost === true;
    this.writer = this.newWriter(replay.nextSegment);
  }

  private newWriter(segment: number): FrameWriter {
    const { volume, epoch, bootId } = this.options;
    return new FrameWriter({ volume, epoch, segment, bootId, predecessor: this.tail });
  }

  /** The journal since the last checkpoint is too small to be worth another. */
  get isSmall(): boolean {
    return this.older.isSmallWith(this.writer.length);
  }

  get isIdle(): boolean {
    return this.appending === null && !this.scheduled && this.stall === null && this.flushes.inFlight === null;
  }

  /**
   * Queues a change. Changes queued in the same event loop iteration share a frame, and those that arrive while the
   * store is busy share the next one.
   */
  record(change: Change | GenerationChange, waiter: RecordWaiter | null): void {
    this.pending.changes.push(change);
    this.pending.waiters.push(waiter);
    this.schedule();
  }

  private schedule(): void {
    if (this.scheduled || this.appending || this.held || this.stall) return;
    if (this.pending.changes.length === 0 && this.pending.syncMarker === null) return;
    this.scheduled = true;
    queueMicrotask(() => {
      this.scheduled = false;
      if (this.failure || this.pending.changes.every(this.user.admits)) this.append();
      else this.beginStall();
    });
  }

  private beginStall(): void {
    this.stall = this.user.checkpoint().then(
      () => this.endStall(null),
      (error: unknown) => this.endStall(ArchipelagoError.from(error, 'checkpoint')),
    );
    this.notifyBoundary();
  }

  /** The changes that still do not fit fail with the checkpoint's error. The others are appended. */
  private endStall(error: ArchipelagoError | null): void {
    const refused = error === null ? [] : this.filterPending(this.user.admits);
    this.stall = null;
    this.schedule();
    for (const waiter of refused) waiter?.recorded(error);
  }

  private append(): void {
    assert(this.appending === null, 'a volume has one append in flight at a time');
    const batch = this.takeBatch();
    batch.changes.unshift(...this.owed);
    batch.waiters.unshift(...this.owed.map(() => null));
    this.owed = [];
    this.appending = batch;
    if (this.failure) {
      this.appendEnded(batch, 0, this.failure);
      return;
    }
    const { writer } = this;
    const marker = batch.syncMarker;
    // `syncAndMark` requests another sync marker if this one is left out.
    if (marker !== null) marker.isWritten = marker.writer === writer && writer.length < marker.limitBytes;
    writer.begin();
    for (const change of batch.changes) writer.add(change);
    const synced = this.rules.isSelfContained && this.syncedFrames > 0 ? this.syncedFrames : null;
    const bytes = writer.finish(marker?.isWritten ? marker.covered : this.owesSyncMarker ? 0 : synced);
    if (this.store.appendJournal(writer.identity.segment, writer.start, bytes, this, !needsFreeSpace(batch)))
      this.appended();
  }

  /**
   * Returns the batch for the next frame. While the store is full, changes that need no free space go first, because
   * they would otherwise fail with the rest.
   */
  private takeBatch(): Batch<Change> {
    const batch = this.pending;
    this.pending = newBatch();
    if (!this.isStoreFull || !needsFreeSpace(batch)) return batch;
    const [first, rest] = splitByFreeSpace(batch);
    if (first.changes.length === 0 && first.syncMarker === null) return rest;
    this.pending = rest;
    return first;
  }

  /** Called by the store when an append completes. */
  storeDone(error: ArchipelagoError | null): void {
    if (error) void this.appendFailed(error);
    else this.appended();
  }

  private appended(): void {
    const batch = this.appending;
    assert(batch !== null, 'the completed append was in flight');
    this.owesSyncMarker = false;
    this.tail = this.writer.tail;
    this.appendedFrames = this.writer.frames;
    if (this.isStoreFull && needsFreeSpace(batch)) this.isStoreFull = false;
    // Region records concern only writers that a power failure would end, so a flush need not cover them.
    if (!batch.changes.every(changesRegions)) {
      this.lastRecordFrame = this.appendedFrames;
      this.recordTail = this.tail;
    }
    for (let i = 0; i < batch.changes.length; i++) {
      if (!this.user.applyNow(batch.changes[i]!)) {
        // The page was evicted after the lookup. Nothing is appended until the rest of the batch is applied, in order.
        void this.applyRest(batch, i);
        return;
      }
      batch.waiters[i]?.recorded(null);
    }
    this.appendEnded(batch, batch.changes.length, null);
  }

  private async applyRest(batch: Batch<Change>, from: number): Promise<void> {
    for (let i = from; i < batch.changes.length; i++) {
      try {
        await this.user.apply(batch.changes[i]!);
      } catch (error) {
        // The change is in the journal but not in the content. Only a new owner, which replays it, may continue.
        this.fail(ArchipelagoError.from(error, 'apply a recorded change'));
        return this.appendEnded(batch, i, this.failure);
      }
      batch.waiters[i]?.recorded(null);
    }
    this.appendEnded(batch, batch.changes.length, null);
  }

  /**
   * Handles a failed append. Its waiters treat their changes as not made, and may erase the block objects of those
   * changes. The volume therefore continues only if no replay can find the frame.
   */
  private async appendFailed(error: ArchipelagoError): Promise<void> {
    const batch = this.appending;
    assert(batch !== null, 'the completed append was in flight');
    // No later record may be appended without the naming record, or replay would treat the block objects of that
    // generation as closed.
    this.owed = batch.changes.filter((change) => change.kind === 'naming');
    this.isStoreFull = error.code === 'no-space';
    if (this.isStoreFull && this.store.isExact) {
      this.writer.takeBack();
      this.appendEnded(batch, 0, error);
      return;
    }
    try {
      await this.withdrawFrame(error);
      this.beginSegment();
    } catch (failure) {
      this.fail(ArchipelagoError.from(failure, 'truncate the journal after a failed append'));
    }
    this.appendEnded(batch, 0, this.failure ?? error);
  }

  /**
   * Truncates the frame of a failed append, which may be complete whatever the error: a file system can report a lack
   * of space after it has accepted the bytes. Rejects if a successor may have read the frame.
   */
  private async withdrawFrame(error: ArchipelagoError): Promise<void> {
    const { store, writer } = this;
    await storeCall((waiter) => store.appendJournal(writer.identity.segment, writer.start, EMPTY, waiter, true));
    // An exact store refuses the truncation after a takeover.
    if (store.isExact) return;
    // After any other error the write may still land, for example if a file server has timed out.
    if (error.code !== 'no-space') throw error;
    if (await store.isUnsealed()) return;
    throw new ArchipelagoError(
      'io-error',
      `an append to the journal of volume ${store.volume} failed, and its log is sealed or unreadable`,
      { cause: error, hint: 'the next owner determines whether the change took effect' },
    );
  }

  /**
   * Reports the error, if any, to the waiters from index `from` on, and continues with the changes queued meanwhile.
   */
  private appendEnded(batch: Batch<Change>, from: number, error: ArchipelagoError | null): void {
    this.appending = null;
    if (error) {
      const following = this.rules.isOrdered ? this.filterPending(changesGenerations) : [];
      for (let i = from; i < batch.waiters.length; i++) batch.waiters[i]?.recorded(error);
      for (const waiter of following) waiter?.recorded(error);
    }
    batch.syncMarker?.waiter.recorded(error);
    this.notifyBoundary();
    this.schedule();
    if (this.writer.length > this.rules.checkpointAfterBytes) this.user.hasGrown();
  }

  private notifyBoundary(): void {
    if (this.boundaryWaiters.length > 0) for (const waiter of this.boundaryWaiters.splice(0)) waiter();
  }

  /** Removes the changes that are not kept from the pending batch, and returns their waiters. */
  private filterPending(isKept: (change: Change | GenerationChange) => boolean): (RecordWaiter | null)[] {
    const { changes, waiters, syncMarker } = this.pending;
    this.pending = { ...newBatch<Change>(), syncMarker };
    const removed: (RecordWaiter | null)[] = [];
    changes.forEach((change, place) => {
      const waiter = waiters[place] ?? null;
      if (isKept(change)) this.record(change, waiter);
      else removed.push(waiter);
    });
    return removed;
  }

  /** Starts a new segment, whose header records the valid length of the previous one. */
  private beginSegment(): void {
    this.unmarkedBefore ||= this.lastRecordFrame > this.markedFrames;
    this.markedFrames = 0;
    this.syncedFrames = 0;
    this.syncedBytes = 0;
    this.appendedFrames = 0;
    this.lastRecordFrame = 0;
    this.older.add(this.writer.identity.segment, this.writer.length);
    this.writer = this.newWriter(this.writer.identity.segment + 1);
  }

  flush(): Promise<void> {
    return this.flushes.run();
  }

  private async flushNow(): Promise<void> {
    const end = this.recordTail;
    await this.syncAndMark();
    if (end !== null) this.user.flushed(end);
  }

  /**
   * A sync marker must not survive a power failure without the frames that it covers, so they are synced first. That is
   * unnecessary if the marker starts in the sector that holds all unsynced frames, because a sector is written
   * atomically: one sync of the journal then serves both.
   */
  private async syncAndMark(): Promise<void> {
    for (let isFirstAttempt = true; ; isFirstAttempt = false) {
      if (this.failure) throw this.failure;
      const { writer, store } = this;
      // The sync does not cover frames appended while it runs, so the marker records the current count.
      const covered = this.appendedFrames;
      const isUnmarked = this.lastRecordFrame > this.markedFrames || this.unmarkedBefore;
      if (!isUnmarked || store.isExact || this.rules.isSelfContained) {
        await this.syncStore();
        if (writer === this.writer) this.syncedFrames = covered;
        return;
      }
      const sectorEnd = (Math.floor(this.syncedBytes / SECTOR_BYTES) + 1) * SECTOR_BYTES;
      const sharesSector = isFirstAttempt && this.syncedBytes > 0 && writer.length < sectorEnd;
      const syncObjects = sharesSector ? store.syncObjects?.bind(store) : undefined;
      await (syncObjects ? this.syncOrStop(syncObjects) : this.syncStore());
      const limitBytes = syncObjects ? sectorEnd : Number.POSITIVE_INFINITY;
      if (!(await this.appendSyncMarker(writer, covered, limitBytes)) || writer !== this.writer) continue;
      const appendedBytes = this.tail?.length ?? 0;
      await this.syncOrStop(() => store.syncJournal());
      // The marker's segment is no longer the current one, and may have later frames that the marker does not cover.
      if (writer !== this.writer) return;
      this.syncedBytes = appendedBytes;
      this.markedFrames = Math.max(this.markedFrames, covered);
      this.unmarkedBefore = false;
      return;
    }
  }

  /** Syncs everything that this owner has written, without appending a sync marker. */
  syncStore(): Promise<void> {
    return this.syncOrStop(() => this.store.sync());
  }

  /**
   * After a failed sync the durable state is unknown. A retry proves nothing, because the page cache may have dropped
   * the pages that it could not write.
   */
  private async syncOrStop(sync: () => Promise<void>): Promise<void> {
    try {
      await sync();
    } catch (error) {
      const failure = ArchipelagoError.from(error, 'sync');
      this.fail(failure);
      throw failure;
    }
  }

  /** Resolves to false if the marker was left out. */
  private appendSyncMarker(writer: FrameWriter, covered: number, limitBytes: number): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const request: SyncMarkerRequest = {
        writer,
        covered,
        limitBytes,
        isWritten: false,
        waiter: { recorded: (error) => (error ? reject(error) : resolve(request.isWritten)) },
      };
      this.pending.syncMarker = request;
      this.schedule();
    });
  }

  /** Waits for the end of the append that is scheduled or in flight. */
  private boundary(): Promise<void> {
    if (!this.appending && !this.scheduled) return Promise.resolve();
    return new Promise((resolve) => this.boundaryWaiters.push(resolve));
  }

  /**
   * Runs `step` once all appended changes are applied and lie in segments before the one passed to it. Changes queued
   * meanwhile are appended afterwards.
   */
  async betweenSegments<Result>(step: (segment: number) => Result): Promise<Result> {
    this.held = true;
    try {
      while (this.appending || this.scheduled) await this.boundary();
      if (this.failure) throw this.failure;
      if (this.writer.frames > 0) this.beginSegment();
      return step(this.writer.identity.segment);
    } finally {
      this.held = false;
      this.schedule();
    }
  }

  /** Called when a header that needs nothing before `segment` is durable. */
  checkpointed(segment: number): void {
    if (this.writer.identity.segment === segment) this.unmarkedBefore = false;
    this.older.forget(segment);
  }

  fail(error: ArchipelagoError): void {
    if (this.failure) return;
    this.failure = error;
    this.options.log.error(
      { code: error.code, error: error.message },
      'stopping the volume: its state in the store is unknown until a takeover',
    );
  }

  /** Waits for requested flushes and for appends. */
  async drain(): Promise<void> {
    // The caller of `flush` gets the error; only completion matters here.
    await this.flushes.inFlight?.catch(() => undefined);
    while (this.appending || this.scheduled || this.stall) await (this.stall ?? this.boundary());
  }
}
