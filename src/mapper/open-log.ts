/**
 * The log of a volume that this node owns: the content in memory, the journal of its changes, and a header that points
 * to the start of both. This module tracks the live generations, and runs the checkpoints and snapshot points that
 * write a new header.
 *
 * The code between two awaits is atomic.
 */
import { ArchipelagoError, assert, type Generation, type PageRef, SerialQueue, settleAll } from '../base/index.ts';
import type { SlotStore, Takeover, VolumeStore } from '../blocker/index.ts';
import type { CheckpointPage } from './core/checkpoint.ts';
import { encodeHeader } from './core/header.ts';
import { applyGenerations, isLive, isUnclean, type LiveState, NO_GENERATIONS, regionsOf } from './core/live.ts';
import { INDEX_LIMIT } from './core/page.ts';
import { changesGenerations, type GenerationChange, type LoggedChange, type Regions } from './core/types.ts';
import type { WriterRecord } from './core/writer.ts';
import { DurableEnd } from './durable-end.ts';
import { decodeLog } from './log-damage.ts';
import { OpenJournal } from './open-journal.ts';
import type {
  ContentChange,
  LogCheckpoint,
  LogContent,
  OpenLogOptions,
  RecordWaiter,
  RecoveredLog,
  SnapshotPoint,
  UnfinishedCheckpoint,
} from './open-log-types.ts';

/** The changes whose pages a replay loads together; few enough that the cache keeps them. */
const PREFETCHED = 128;

/** Decodes the log that a takeover found. Fails with `corrupt` rather than guess. */
export function findLog(options: OpenLogOptions, isSelfContained = false): RecoveredLog {
  const { takeover, naming, volume, epoch, bootId, initialRoot, log } = options;
  // Only a volume with a checkpoint is handed over.
  const expected = takeover.header === null && !('generation' in naming) ? 'checkpoint' : (options.expected ?? null);
  const { checkpoint: stored, replay } = decodeLog(takeover, {
    volume,
    epoch,
    bootId,
    isSelfContained,
    expected,
    isExact: takeover.store.isExact === true,
  });
  const header = stored?.header ?? { ...NO_GENERATIONS, root: initialRoot, segment: 0 };
  if (replay.torn || replay.droppedRecords > 0) {
    log.warn(
      { cutAt: replay.tornAt, droppedRecords: replay.droppedRecords },
      'discarding the unflushed tail of the journal',
    );
  }
  return { header, replay, recorded: replay.epoch ?? stored?.epoch ?? null };
}

/**
 * Returns true if a takeover must treat the whole volume as hot, because the log that it has read may lack marks: it
 * is not the log of the last owner, or it has lost records. After lost writes, fencing also has to copy objects that
 * have long cooled.
 */
function mayLackMarks({ store, from, lost }: Takeover, { replay, recorded }: RecoveredLog): boolean {
  // An exact store keeps one log for all owners.
  return (recorded !== from && store.isExact !== true) || lost != null || replay.torn || replay.droppedRecords > 0;
}

export abstract class OpenLog<Change extends ContentChange> {
  readonly store: VolumeStore;
  /** True if the content has block objects that are written in place, so that the log must track where. */
  protected abstract readonly hasRegions: boolean;
  private readonly options: OpenLogOptions;
  private readonly content: LogContent<Change>;
  private readonly journal: OpenJournal<Change>;
  private readonly durableEnd: DurableEnd;
  private live: LiveState;
  /** The lowest live generation of the stored header. Without a header, the first generation of the log. */
  private lowestStoredLive: Generation | undefined;
  /** Serializes checkpoints and snapshot points. */
  private readonly maintenance = new SerialQueue();
  /** A checkpoint whose pages or header are not written yet. The next attempt finishes it first. */
  private unfinishedCheckpoint: UnfinishedCheckpoint | null = null;
  /** The stored header needs no segments below this one. */
  private droppable: number | null = null;
  private hasHeader: boolean;
  /** The stored header has `hasSlots`. */
  private isSlotsFlagStored: boolean;
  private checkpointWanted = false;
  /** Nothing was recorded since a drain, so the next owner may be using the next page ids. */
  private isDrained = false;

  /** `content` must match the header. Nothing may be recorded before `begin` has resolved. */
  protected constructor(options: OpenLogOptions, found: RecoveredLog, content: LogContent<Change>) {
    this.options = options;
    this.content = content;
    this.store = options.takeover.store;
    this.hasHeader = options.takeover.header !== null;
    this.live = found.header;
    this.isSlotsFlagStored = this.live.hasSlots === true;
    this.lowestStoredLive = found.header.liveGenerations[0];
    this.durableEnd = new DurableEnd(options.ends ?? null, options.log);
    this.journal = new OpenJournal(options, found, content, {
      applyNow: (change) => this.applyNow(change),
      apply: (change) => this.apply(change),
      admits: (change) => changesGenerations(change) || (content.admits?.(change) ?? true),
      checkpoint: () => this.checkpoint(),
      hasGrown: () => this.scheduleCheckpoint(),
      flushed: (end) => this.durableEnd.advance(end),
    });
  }

  /** Replays the journal since the last checkpoint, and starts the ownership. */
  protected async begin(found: RecoveredLog): Promise<void> {
    const { naming } = this.options;
    const { replay } = found;
    for (const [place, change] of replay.changes.entries()) {
      if (place % PREFETCHED === 0) await this.content.prefetch?.(replay.changes.slice(place, place + PREFETCHED));
      await this.replay(change);
      this.lowestStoredLive ??= this.live.liveGenerations[0];
    }
    if ('generation' in naming) await this.takeOver(naming.generation, found);
    else this.continueFromHandOver(naming.nextPageSequence);
    this.lowestStoredLive ??= this.live.liveGenerations[0];
    if (!this.hasFewChanges) this.scheduleCheckpoint();
  }

  /**
   * Starts an ownership that was not handed over, and records it before anything else. `recorded` is the epoch of the
   * last owner that did so. An owner that took over the log but did not get that far may have been the only one to
   * detect stale writes, so the takeover is then unclean.
   */
  private async takeOver(generation: Generation, found: RecoveredLog): Promise<void> {
    const { recorded } = found;
    const { takeover, epoch, log } = this.options;
    const { from, quiet } = takeover;
    if (from === epoch && !quiet)
      throw new ArchipelagoError('unavailable', `an earlier use of epoch ${epoch} has not ended`);
    const isClean = quiet && recorded === from;
    const change: GenerationChange = isClean
      ? { kind: 'naming', generation, closeOthers: false }
      : { kind: 'takeover', generation };
    // The records below share one frame, so a replay finds all of them or none. A log without regions is wholly hot.
    if (!isClean && this.live.regions !== undefined && mayLackMarks(takeover, found)) {
      const everything = { kind: 'hot', first: 0, end: INDEX_LIMIT } as const;
      this.live = applyGenerations(this.live, everything);
      this.record(everything, null);
    }
    // Such a log may also lack the record of a change in place.
    if (!isClean && this.contentRoots.length > 0 && mayLackMarks(takeover, found))
      this.record({ kind: 'contentChanged' }, null);
    this.live = applyGenerations(this.live, change);
    if (this.hasUnclean)
      log.info(
        { from, recorded, generations: this.live.uncleanGenerations },
        'block objects must be fenced against previous owners',
      );
    const appended = this.recordChange(change);
    this.emptyHotSet();
    await appended;
  }

  /** Starts an ownership without hot regions. The previous owner's regions are drained, or have become unfenced. */
  private emptyHotSet(): void {
    if (this.hasRegions && this.regions.hot.length > 0) this.record({ kind: 'cold', first: 0, end: INDEX_LIMIT }, null);
  }

  /** Continues from an owner that handed the volume over. This is recorded too, but nothing depends on the record. */
  private continueFromHandOver(nextPageSequence: number): void {
    this.live = { ...this.live, nextPageSequence: Math.max(this.live.nextPageSequence, nextPageSequence) };
    this.record({ kind: 'naming', generation: this.live.namingGeneration, closeOthers: false }, null);
    this.emptyHotSet();
  }

  get liveGenerations(): readonly Generation[] {
    return this.live.liveGenerations;
  }

  /** Returns true if block objects of this generation may be written in place. */
  isLive(generation: Generation): boolean {
    return isLive(this.live, generation);
  }

  /**
   * No takeover that starts after this owner's finds a lower generation live. A snapshot point counts only once a
   * header has it, because a failed write-back can drop its journal record, even one that this owner has replayed.
   */
  get closedBelow(): number {
    return this.lowestStoredLive ?? 0;
  }

  /**
   * Returns true if a previous owner may still be writing block objects of this generation. Each one in an unfenced
   * region must be fenced before its first use.
   */
  isUnclean(generation: Generation): boolean {
    return isUnclean(this.live, generation);
  }

  get hasUnclean(): boolean {
    return this.live.uncleanGenerations.length > 0;
  }

  get regions(): Regions {
    return regionsOf(this.live);
  }

  /** The last writer that was appended to the journal, whether or not that is durable. */
  get writer(): WriterRecord | null {
    return this.live.writer ?? null;
  }

  /** The snapshot roots whose data the content still has after merges, oldest first. */
  get contentRoots(): readonly PageRef[] {
    return this.live.contentRoots ?? [];
  }

  /** True if a write log may have data that the content lacks. */
  get hasSlots(): boolean {
    return this.live.hasSlots === true;
  }

  /**
   * Returns the slots for a write log, or null if the store has none. Creating one requires feature level 8: it first
   * stores a header that older programs refuse, because they would serve the volume without its logged writes.
   */
  openSlots(): SlotStore | null {
    const { slots } = this.store;
    if (slots === undefined) return null;
    return {
      sealHeader: async () => (this.isSlotsFlagStored ? slots.sealHeader() : 0),
      sealAndRead: (slot) => slots.sealAndRead(slot),
      create: (slot) => this.storeSlotsFlag().then(() => slots.create(slot)),
      setCount: (count) => slots.setCount(count),
      write: (slot, position, bytes, evenWhenFull) => slots.write(slot, position, bytes, evenWhenFull),
    };
  }

  private async storeSlotsFlag(): Promise<void> {
    if (this.isSlotsFlagStored) return;
    this.live = { ...this.live, hasSlots: true };
    await this.checkpoint();
    this.isSlotsFlagStored = true;
  }

  /** Records that all block objects of unclean generations that the map references are fenced. */
  recordFenced(): Promise<void> {
    return this.recordChange({ kind: 'fenced' });
  }

  /** The generation in the ids of new block objects. */
  get naming(): Generation {
    return this.live.namingGeneration;
  }

  /**
   * The first unused page sequence number, counting unfinished checkpoints, for the next owner. Valid only after a
   * drain.
   */
  get pageSequence(): number {
    return this.live.nextPageSequence;
  }

  /** The error that stopped the volume, or null. */
  get failed(): ArchipelagoError | null {
    return this.journal.failure;
  }

  /** Stops the volume until a takeover. */
  fail(error: ArchipelagoError): void {
    this.journal.fail(error);
  }

  /** Records a change whose data is in the store. The waiter is never notified before this call returns. */
  record(change: Change | GenerationChange, waiter: RecordWaiter | null): void {
    this.isDrained = false;
    this.journal.record(change, waiter);
  }

  /** Like `record`, but returns a promise. */
  recordChange(change: Change | GenerationChange): Promise<void> {
    return new Promise((resolve, reject) => {
      this.record(change, { recorded: (error) => (error ? reject(error) : resolve()) });
    });
  }

  /** Like `recordChange`, for a change that needs no free space. */
  async recordEvenWhenFull(change: Change | GenerationChange): Promise<void> {
    try {
      await this.recordChange(change);
    } catch (error) {
      if (!(error instanceof ArchipelagoError && error.code === 'no-space')) throw error;
      // The frame may have had records that need free space. After that failure the journal appends them separately.
      await this.recordChange(change);
    }
  }

  /**
   * Applies a change that was just appended. A change of the naming generation has been in effect since its append
   * started.
   */
  private applyNow(change: Change | GenerationChange): boolean {
    if (!changesGenerations(change)) return this.content.applyNow(change);
    if (change.kind !== 'naming' && change.kind !== 'takeover') this.live = applyGenerations(this.live, change);
    return true;
  }

  private async apply(change: Change | GenerationChange): Promise<void> {
    if (changesGenerations(change)) this.applyNow(change);
    else await this.content.apply(change);
  }

  private async replay(change: LoggedChange): Promise<void> {
    if (changesGenerations(change)) this.live = applyGenerations(this.live, change);
    else if (this.content.takes(change)) await this.content.apply(change);
    else
      throw new ArchipelagoError(
        'corrupt',
        `the journal of volume ${this.options.volume} has a record for another kind of content`,
      );
  }

  /**
   * Makes every change and write durable that was acknowledged before the call. Calls that arrive during a flush share
   * the next one.
   */
  flush(): Promise<void> {
    return this.journal.flush();
  }

  /** Called when the write log has stored all frames below `end`. The registry records that with the log's end. */
  advanceFrames(end: number): void {
    this.durableEnd.advanceFrames(end);
  }

  /** Resolves when the registry has recorded how far the log was flushed at the time of the call. */
  recordEnd(): Promise<void> {
    return this.durableEnd.record();
  }

  /** True if the changes since the last checkpoint would delay neither a snapshot point nor the next owner. */
  protected get hasFewChanges(): boolean {
    return this.journal.isSmall;
  }

  /** True if a background checkpoint is allowed, and none is pending. */
  protected get mayStartCheckpoint(): boolean {
    return !this.isDrained && !this.failed && !this.checkpointWanted && this.unfinishedCheckpoint === null;
  }

  scheduleCheckpoint(): void {
    if (this.checkpointWanted || this.failed) return;
    this.checkpointWanted = true;
    this.checkpoint().catch((error: unknown) => {
      this.options.log.warn(
        { error: String(error) },
        'checkpoint failed; the journal keeps all changes, and the next checkpoint retries',
      );
    });
  }

  /**
   * Writes the dirty pages and a header that points to them, which makes the earlier journal obsolete. Resolves to the
   * root.
   */
  checkpoint(): Promise<PageRef | null> {
    return this.maintenance.run(async () => {
      let captured: UnfinishedCheckpoint;
      // The capture includes the appends that end until then, so they must not request another checkpoint.
      this.checkpointWanted = true;
      try {
        await this.finishCheckpoint();
        captured = await this.journal.betweenSegments((segment) => this.capture(segment, null));
      } finally {
        this.checkpointWanted = false;
      }
      this.unfinishedCheckpoint = captured;
      await this.finishCheckpoint();
      await this.dropCheckpointed();
      return captured.checkpoint.root;
    });
  }

  /**
   * Checkpoints a journal that is long enough to delay a snapshot point or the next owner, and with them guest I/O. A
   * few changes are not worth it. No checkpoint is in progress afterwards.
   */
  async shortenJournal(): Promise<void> {
    await this.maintenance.end;
    if (!this.hasFewChanges || this.unfinishedCheckpoint) await this.checkpoint();
  }

  /** Like `shortenJournal`, but also ensures that a header exists, which the next owner requires after a handover. */
  async prepareHandOver(): Promise<void> {
    await (this.hasHeader ? this.shortenJournal() : this.checkpoint());
  }

  /**
   * Creates a snapshot point: `naming` becomes the naming generation and the only one that is written in place. The
   * caller must have stopped admitting I/O and drained it, and may resume as soon as this resolves. The snapshot point
   * becomes `durable` later.
   */
  createSnapshotPoint(naming: Generation): Promise<SnapshotPoint> {
    return new Promise((resolve, reject) => {
      this.maintenance
        .run(async () => {
          await this.finishCheckpoint();
          const captured = await this.journal.betweenSegments((segment) => this.capture(segment, naming));
          this.unfinishedCheckpoint = captured;
          const durable = this.finishCheckpoint();
          resolve({ root: captured.checkpoint.root, durable });
          // The caller gets the error through `durable`; here it only ends the serialized section.
          await durable.catch(() => undefined);
          // Nothing depends on this. If it fails, the next checkpoint removes the segments.
          await this.dropCheckpointed().catch(() => undefined);
        })
        .catch(reject);
    });
  }

  /** Atomically captures the pages and header for exactly the journal before `segment`. */
  private capture(segment: number, naming: Generation | null): UnfinishedCheckpoint {
    const checkpoint = this.content.checkpoint(this.live.namingGeneration, this.live.nextPageSequence);
    this.live = { ...this.live, nextPageSequence: checkpoint.nextSequence };
    if (naming !== null) {
      assert(
        !this.hasUnclean,
        'a snapshot point waits until all blocks are fenced, or stale writes could change the snapshot',
      );
      const change = { kind: 'naming', generation: naming, closeOthers: true } as const;
      this.live = applyGenerations(this.live, change);
      this.record(change, null);
    }
    return { checkpoint, header: { ...this.live, segment } };
  }

  private async finishCheckpoint(): Promise<void> {
    if (!this.unfinishedCheckpoint) return;
    if (this.failed) throw this.failed;
    const { checkpoint, header } = this.unfinishedCheckpoint;
    await this.writePages(checkpoint.pages);
    // The header must not survive a power failure unless its pages and the data of their entries do.
    const synced = this.journal.syncStore();
    const written = this.store.writeHeader(
      encodeHeader(this.options.volume, this.options.epoch, { ...header, root: checkpoint.root }),
      synced,
    );
    try {
      await settleAll([synced, written]);
    } finally {
      // A write that fails may still have replaced the header.
      this.options.onGarbageEvent?.();
    }
    this.unfinishedCheckpoint = null;
    this.content.written(checkpoint);
    this.journal.checkpointed(header.segment);
    this.droppable = header.segment;
    this.hasHeader = true;
    // Only an exact store refuses the header of a stale owner. After a failed check, the next checkpoint repeats it.
    if (header.liveGenerations[0] !== this.closedBelow && (this.store.isExact || (await this.store.isUnsealed())))
      this.lowestStoredLive = header.liveGenerations[0];
  }

  private async writePages(pages: LogCheckpoint['pages']): Promise<void> {
    const write = (batch: readonly CheckpointPage[]) =>
      settleAll(batch.map(({ generation, sequence, bytes }) => this.store.writePage(generation, sequence, bytes)));
    let batch: CheckpointPage[] = [];
    for await (const page of pages) {
      if (page.isBarrier) await write(batch.splice(0));
      batch.push(page);
      if (batch.length < this.content.pageWrites) continue;
      await write(batch);
      batch = [];
    }
    await write(batch);
  }

  /** Removes the checkpointed segments. Tries only once, because the next checkpoint also removes any that remain. */
  private async dropCheckpointed(): Promise<void> {
    const { droppable } = this;
    if (droppable === null) return;
    this.droppable = null;
    await this.store.dropSegments(droppable);
  }

  /**
   * Waits for checkpoints, flushes and appends in flight, and for the work that they start, so that no write of this
   * owner reaches the store afterwards.
   */
  async drain(): Promise<void> {
    for (;;) {
      const { end } = this.maintenance;
      await end;
      await this.journal.drain();
      if (end === this.maintenance.end && this.journal.isIdle) break;
    }
    this.isDrained = true;
  }

  /** Closes the log without an implicit sync. */
  async close(): Promise<void> {
    await this.drain();
    this.durableEnd.stop();
    try {
      await this.store.close();
    } finally {
      this.options.onGarbageEvent?.();
    }
  }
}
