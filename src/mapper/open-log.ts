/**
 * The log of a volume that this node owns: some content in memory, the journal of its changes, and a header that says
 * where both begin. Here are the generations that are live, and the folds and cuts that write a new header.
 *
 * Everything between two awaits is one step.
 */
import { ArchipelagoError, assert, type Epoch, type Generation, OneAtATime, type PageRef } from '../base/index.ts';
import type { VolumeStore } from '../blocker/index.ts';
import type { FoldedPage } from './core/fold.ts';
import { encodeHeader } from './core/header.ts';
import { applyGenerations, isLive, isUnclean, type LiveState, NO_GENERATIONS } from './core/live.ts';
import { changesGenerations, type GenerationChange, type LoggedChange } from './core/types.ts';
import { decodeLog } from './log-damage.ts';
import { NotedEnd } from './noted-end.ts';
import { OpenJournal } from './open-journal.ts';
import type {
  ContentChange,
  Cut,
  FoundLog,
  LogContent,
  LogFold,
  OpenLogOptions,
  RecordWaiter,
  UnfinishedFold,
} from './open-log-types.ts';

/** Fails with `corrupt` rather than guess. */
export function findLog(options: OpenLogOptions, isSelfContained = false): FoundLog {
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
      { cutAt: replay.cutAt, droppedRecords: replay.droppedRecords },
      'the journal ends in what was never flushed: leaving it out',
    );
  }
  return { header, replay, recorded: replay.epoch ?? stored?.epoch ?? null };
}

export class OpenLog<Change extends ContentChange> {
  readonly store: VolumeStore;
  private readonly options: OpenLogOptions;
  private readonly content: LogContent<Change>;
  private readonly journal: OpenJournal<Change>;
  private readonly notedEnd: NotedEnd;
  private live: LiveState;
  /** Folds and cuts. */
  private readonly maintenance = new OneAtATime();
  /** A fold whose pages or header could not be written yet; it goes first at the next try. */
  private unfinishedFold: UnfinishedFold | null = null;
  /** The header that is written needs no segments below this one. */
  private droppable: number | null = null;
  private hasHeader: boolean;
  private foldWanted = false;

  /** `content` is as the header has it. Nothing may be recorded before `begin` has resolved. */
  protected constructor(options: OpenLogOptions, found: FoundLog, content: LogContent<Change>) {
    this.options = options;
    this.content = content;
    this.store = options.takeover.store;
    this.hasHeader = options.takeover.header !== null;
    this.live = found.header;
    this.notedEnd = new NotedEnd(options.ends ?? null, options.log);
    this.journal = new OpenJournal(options, found, content, {
      applyNow: (change) => this.applyNow(change),
      apply: (change) => this.apply(change),
      hasGrown: () => this.scheduleFold(),
      flushed: (end) => this.notedEnd.advance(end),
    });
  }

  /** Replays what is not folded, and begins the ownership. */
  protected async begin({ replay, recorded }: FoundLog): Promise<void> {
    const { naming } = this.options;
    for (const change of replay.changes) await this.replay(change);
    if ('generation' in naming) await this.takeOver(naming.generation, recorded);
    else this.goOn(naming.nextPageSequence);
    if (!this.journal.isSmall) this.scheduleFold();
  }

  /**
   * Begins an ownership that was not handed over, and records it before anything else is done. `recorded` is the epoch
   * of the last owner that did so: one that took the log over and did not come that far may have known of stale writes
   * that nobody else knows of.
   */
  private async takeOver(generation: Generation, recorded: Epoch | null): Promise<void> {
    const { takeover, epoch, log } = this.options;
    const { from, quiet } = takeover;
    if (from === epoch && !quiet)
      throw new ArchipelagoError('unavailable', `an earlier use of epoch ${epoch} has not ended`);
    const isClean = quiet && recorded === from;
    const change: GenerationChange = isClean
      ? { kind: 'naming', generation, closeOthers: false }
      : { kind: 'takeover', generation };
    this.live = applyGenerations(this.live, change);
    if (this.hasUnclean)
      log.info(
        { from, recorded, generations: this.live.uncleanGenerations },
        'objects have to be claimed from owners before',
      );
    await this.recordChange(change);
  }

  /** Goes on from an owner that has handed the volume over. Recorded too, but nothing depends on it. */
  private goOn(nextPageSequence: number): void {
    this.live = { ...this.live, nextPageSequence: Math.max(this.live.nextPageSequence, nextPageSequence) };
    this.record({ kind: 'naming', generation: this.live.namingGeneration, closeOthers: false }, null);
  }

  /** True when objects of this generation may be written in place. */
  isLive(generation: Generation): boolean {
    return isLive(this.live, generation);
  }

  /**
   * True when an owner before may still be writing objects of this generation: each is claimed before its first use.
   */
  isUnclean(generation: Generation): boolean {
    return isUnclean(this.live, generation);
  }

  get hasUnclean(): boolean {
    return this.live.uncleanGenerations.length > 0;
  }

  /** Records that all objects of unclean generations that the map mentions were claimed. */
  recordClaimed(): Promise<void> {
    return this.recordChange({ kind: 'claimed' });
  }

  /** What new objects are named by. */
  get naming(): Generation {
    return this.live.namingGeneration;
  }

  /** For the next owner: pages named so far, finished or not. Only after everything was drained. */
  get pageSequence(): number {
    return this.live.nextPageSequence;
  }

  /** Why the volume serves no more, or null. */
  get failed(): ArchipelagoError | null {
    return this.journal.failure;
  }

  /** Records a change whose data is in the store. The waiter is told after this call has returned. */
  record(change: Change | GenerationChange, waiter: RecordWaiter | null): void {
    this.journal.record(change, waiter);
  }

  /** As `record`, as a promise. */
  recordChange(change: Change | GenerationChange): Promise<void> {
    return new Promise((resolve, reject) => {
      this.record(change, { recorded: (error) => (error ? reject(error) : resolve()) });
    });
  }

  /** Of a change that was just appended. What names a generation has counted from the start of its append. */
  private applyNow(change: Change | GenerationChange): boolean {
    if (!changesGenerations(change)) return this.content.applyNow(change);
    if (change.kind === 'claimed') this.live = applyGenerations(this.live, change);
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
        `the journal of volume ${this.options.volume} has a record of another kind of content`,
      );
  }

  /**
   * Makes durable every change and every write that was answered before the call. Calls that come while one runs share
   * the next.
   */
  flush(): Promise<void> {
    return this.journal.flush();
  }

  /** Resolves when the registry knows how far the log was flushed at the call. */
  noteEnd(): Promise<void> {
    return this.notedEnd.note();
  }

  private scheduleFold(): void {
    if (this.foldWanted || this.failed) return;
    this.foldWanted = true;
    this.fold().catch((error: unknown) => {
      this.options.log.warn(
        { error: String(error) },
        'a fold failed; the journal keeps everything, and the next fold tries again',
      );
    });
  }

  /**
   * Writes the changed pages and a header that starts there, so that the journal before is no longer needed. Resolves
   * to the root.
   */
  fold(): Promise<PageRef | null> {
    return this.maintenance.run(async () => {
      this.foldWanted = false;
      await this.finishFold();
      const captured = await this.journal.betweenSegments((segment) => this.capture(segment, null));
      this.unfinishedFold = captured;
      await this.finishFold();
      await this.dropFolded();
      return captured.fold.root;
    });
  }

  /**
   * Folds what would keep a cut or the next owner, and so guests, busy for long. A few changes are not worth it. Then
   * no fold is under way.
   */
  async shortenJournal(): Promise<void> {
    await this.maintenance.end;
    if (!this.journal.isSmall || this.unfinishedFold) await this.fold();
  }

  /** As `shortenJournal`, and leaves a header: by that the next owner knows a volume that was handed over. */
  async prepareHandOver(): Promise<void> {
    await (this.hasHeader ? this.shortenJournal() : this.fold());
  }

  /**
   * Closes the live set: from now on new objects are named by `naming`, and nothing else is written in place. The
   * caller has stopped admitting and has drained before, and may go on as soon as this resolves; the cut is `durable`
   * later.
   */
  cut(naming: Generation): Promise<Cut> {
    return new Promise((resolve, reject) => {
      this.maintenance
        .run(async () => {
          await this.finishFold();
          const fold = await this.journal.betweenSegments((segment) => this.capture(segment, naming));
          this.unfinishedFold = fold;
          const durable = this.finishFold();
          resolve({ root: fold.fold.root, durable });
          // Whoever asked for the cut learns of its failure; here it only ends the turn.
          await durable.catch(() => undefined);
          // Nobody waits for this either. Where it fails, the next fold removes them.
          await this.dropFolded().catch(() => undefined);
        })
        .catch(reject);
    });
  }

  /** One step: pages and header of exactly what the journal holds before `segment`. */
  private capture(segment: number, naming: Generation | null): UnfinishedFold {
    const fold = this.content.fold(this.live.namingGeneration, this.live.nextPageSequence);
    this.live = { ...this.live, nextPageSequence: fold.nextSequence };
    if (naming !== null) {
      assert(
        !this.hasUnclean,
        'a cut waits until everything was claimed: what is written behind it would else be in the snapshot',
      );
      const change = { kind: 'naming', generation: naming, closeOthers: true } as const;
      this.live = applyGenerations(this.live, change);
      this.record(change, null);
    }
    return { fold, header: { ...this.live, segment } };
  }

  private async finishFold(): Promise<void> {
    if (!this.unfinishedFold) return;
    if (this.failed) throw this.failed;
    const { fold, header } = this.unfinishedFold;
    await this.writePages(fold.pages);
    // The header must not survive a power failure that its pages, or the data of their entries, do not.
    const synced = this.journal.syncStore();
    const written = this.store.writeHeader(
      encodeHeader(this.options.volume, this.options.epoch, { ...header, root: fold.root }),
      synced,
    );
    // Either may fail first, and what follows waits for the end of both.
    for (const result of await Promise.allSettled([synced, written]))
      if (result.status === 'rejected') throw result.reason;
    this.unfinishedFold = null;
    this.content.written(fold);
    this.journal.folded(header.segment);
    this.droppable = header.segment;
    this.hasHeader = true;
  }

  private async writePages(pages: LogFold['pages']): Promise<void> {
    const write = (batch: readonly FoldedPage[]) =>
      Promise.all(batch.map(({ generation, sequence, bytes }) => this.store.writePage(generation, sequence, bytes)));
    let batch: FoldedPage[] = [];
    for await (const page of pages) {
      batch.push(page);
      if (batch.length < this.content.pageWrites) continue;
      await write(batch);
      batch = [];
    }
    await write(batch);
  }

  /** Removes the segments that are folded; once, since the next fold removes with its own what is left of them. */
  private async dropFolded(): Promise<void> {
    const { droppable } = this;
    if (droppable === null) return;
    this.droppable = null;
    await this.store.dropSegments(droppable);
  }

  /**
   * Waits for folds, flushes and appends under way, and for what they start, so that nothing of this owner reaches the
   * store afterwards.
   */
  async drain(): Promise<void> {
    for (;;) {
      const { end } = this.maintenance;
      await end;
      await this.journal.drain();
      if (end === this.maintenance.end && this.journal.isIdle) return;
    }
  }

  /** Ends use. Syncs nothing that was not asked for. */
  async close(): Promise<void> {
    await this.drain();
    this.notedEnd.stop();
    await this.store.close();
  }
}
