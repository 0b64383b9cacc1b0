/**
 * The journal of a log that this node owns: batches of changes as frames, the segments that they go to, and the marks
 * that say what was flushed.
 *
 * Everything between two awaits is one step. Changes are applied only after their frame was appended, so nothing in
 * memory shows what a crash of this process would take back.
 */
import { ArchipelagoError, assert, EMPTY, SharedRounds } from '../base/index.ts';
import { type StoreWaiter, storeCall, type VolumeStore } from '../blocker/index.ts';
import { FrameWriter, type JournalTail } from './core/journal.ts';
import { changesGenerations, type GenerationChange } from './core/types.ts';
import { OlderSegments } from './older-segments.ts';
import {
  type Batch,
  type ContentChange,
  type FoundLog,
  type LogContent,
  newBatch,
  type OpenLogOptions,
  type RecordWaiter,
} from './open-log-types.ts';
import { needsRoom, splitByRoom } from './room.ts';

/** Whose changes are recorded. */
export interface JournalUser<Change> {
  /** It is in the journal. False when that takes a page which is not in memory: then `apply` does it. */
  applyNow(change: Change): boolean;
  apply(change: Change): Promise<void>;
  /** The journal is long enough for a fold. */
  hasGrown(): void;
  /** Every later replay reaches `end`, even after a power failure. */
  flushed(end: JournalTail): void;
}

type JournalRules = Pick<
  LogContent<ContentChange>,
  'foldAfterBytes' | 'smallJournalBytes' | 'isOrdered' | 'isSelfContained'
>;

export class OpenJournal<Change extends ContentChange> implements StoreWaiter {
  /** Why nothing is recorded any more, or null. */
  failure: ArchipelagoError | null = null;
  private readonly options: OpenLogOptions;
  private readonly store: VolumeStore;
  private readonly rules: JournalRules;
  private readonly user: JournalUser<Change | GenerationChange>;
  private readonly flushes = new SharedRounds(() => this.flushNow());

  private readonly older: OlderSegments;
  private writer: FrameWriter;
  /** Where the journal ends without the frame being appended. */
  private tail: JournalTail | null;
  /**
   * The end of this owner's last frame with a record. A frame with only a mark does not count after a power failure.
   */
  private recordTail: JournalTail | null = null;
  /** Frames of the present segment that are known to survive a power failure. */
  private markedFrames = 0;
  /**
   * The same, without a mark that says so: the next frame does where the content is self-contained, for whoever finds
   * damage.
   */
  private syncedFrames = 0;
  /** Frames of the present segment that the store has taken. */
  private appendedFrames = 0;
  /** The last of them that carries a record: a mark alone needs no mark. */
  private lastRecordFrame = 0;
  /** Frames before the present segment may still need a mark. */
  private unmarkedBefore: boolean;
  /**
   * The journal before was read when the page cache did not have it any more, so it is durable. The first record says
   * so, since the marks that did may be among what did not count.
   */
  private owesMark: boolean;

  private pending: Batch<Change> = newBatch();
  private appending: Batch<Change> | null = null;
  /** Goes in front of the next append, whenever that is: an append with it has failed. */
  private owed: GenerationChange[] = [];
  /** The store had no room for the last append that needed some. */
  private isStoreFull = false;
  private scheduled = false;
  /**
   * A fold waits for the end of an append, and no other starts before it has captured the map: under load there would
   * always be one.
   */
  private held = false;
  private boundaryWaiters: (() => void)[] = [];

  constructor(
    options: OpenLogOptions,
    { header, replay }: FoundLog,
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
    this.owesMark = options.takeover.isCacheLost === true;
    this.writer = this.newWriter(replay.nextSegment);
  }

  private newWriter(segment: number): FrameWriter {
    const { volume, epoch, bootId } = this.options;
    return new FrameWriter({ volume, epoch, segment, bootId, predecessor: this.tail });
  }

  /** What is not folded is not worth a fold. */
  get isSmall(): boolean {
    return this.older.isSmallWith(this.writer.length);
  }

  get isIdle(): boolean {
    return this.appending === null && !this.scheduled && this.flushes.underWay === null;
  }

  /** Records of one turn share a frame, and those that come while the store is busy share the next one. */
  record(change: Change | GenerationChange, waiter: RecordWaiter | null): void {
    this.pending.changes.push(change);
    this.pending.waiters.push(waiter);
    this.schedule();
  }

  private schedule(): void {
    if (this.scheduled || this.appending || this.held) return;
    this.scheduled = true;
    queueMicrotask(() => {
      this.scheduled = false;
      this.append();
    });
  }

  private append(): void {
    assert(this.appending === null, 'appends of one volume are made one at a time');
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
    writer.begin();
    for (const change of batch.changes) writer.add(change);
    // A mark that was asked for in an older segment is not written; who asked notices and asks again.
    const synced = this.rules.isSelfContained && this.syncedFrames > 0 ? this.syncedFrames : null;
    const bytes = writer.finish(batch.mark?.writer === writer ? batch.mark.covered : this.owesMark ? 0 : synced);
    if (this.store.appendJournal(writer.identity.segment, writer.start, bytes, this, !needsRoom(batch)))
      this.appended();
  }

  /**
   * What goes into the next frame. While the store is full, that is first what needs no room: it would fail with the
   * rest.
   */
  private takeBatch(): Batch<Change> {
    const batch = this.pending;
    this.pending = newBatch();
    if (!this.isStoreFull || !needsRoom(batch)) return batch;
    const [first, rest] = splitByRoom(batch);
    if (first.changes.length === 0 && first.mark === null) return rest;
    this.pending = rest;
    return first;
  }

  /** The store has answered an append. */
  storeDone(error: ArchipelagoError | null): void {
    if (error) void this.appendFailed(error);
    else this.appended();
  }

  private appended(): void {
    const batch = this.appending;
    assert(batch !== null, 'the store answered an append that is under way');
    this.owesMark = false;
    this.tail = this.writer.tail;
    this.appendedFrames = this.writer.frames;
    if (this.isStoreFull && needsRoom(batch)) this.isStoreFull = false;
    if (batch.changes.length > 0) {
      this.lastRecordFrame = this.appendedFrames;
      this.recordTail = this.tail;
    }
    for (let i = 0; i < batch.changes.length; i++) {
      if (!this.user.applyNow(batch.changes[i]!)) {
        // The page was evicted between the look-up and now. Nothing is appended until the rest is applied, in order.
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
        // It is in the journal and not in the content: only a new owner, who replays, may go on.
        this.fail(ArchipelagoError.from(error, 'apply a recorded change'));
        return this.appendEnded(batch, i, this.failure);
      }
      batch.waiters[i]?.recorded(null);
    }
    this.appendEnded(batch, batch.changes.length, null);
  }

  /**
   * The frame may be on disk all the same. Before anyone hears of the failure the journal is cut, so that no replay
   * finds it. Where even that fails, only a takeover can tell, so the volume stops here.
   */
  private async appendFailed(error: ArchipelagoError): Promise<void> {
    const batch = this.appending;
    assert(batch !== null, 'the store answered an append that is under way');
    // No later record may come without it: who replays would take the objects of that generation for closed ones.
    this.owed = batch.changes.filter((change) => change.kind === 'naming');
    this.isStoreFull = error.code === 'no-space';
    if (this.isStoreFull && this.store.isExact) {
      this.writer.takeBack();
      this.appendEnded(batch, 0, error);
      return;
    }
    try {
      await storeCall((waiter) =>
        this.store.appendJournal(this.writer.identity.segment, this.writer.start, EMPTY, waiter, true),
      );
      this.beginSegment();
    } catch (cutError) {
      this.fail(ArchipelagoError.from(cutError, 'cut the journal after a failed append'));
    }
    this.appendEnded(batch, 0, this.failure ?? error);
  }

  /** Tells the waiters from `from` on, if there is an error to tell, and goes on with what has come meanwhile. */
  private appendEnded(batch: Batch<Change>, from: number, error: ArchipelagoError | null): void {
    this.appending = null;
    if (error) {
      const following = this.rules.isOrdered ? this.takeBackFollowing() : [];
      for (let i = from; i < batch.waiters.length; i++) batch.waiters[i]?.recorded(error);
      for (const waiter of following) waiter?.recorded(error);
    }
    batch.mark?.waiter.recorded(error);
    if (this.boundaryWaiters.length > 0) {
      const waiters = this.boundaryWaiters;
      this.boundaryWaiters = [];
      for (const waiter of waiters) waiter();
    }
    if (this.pending.changes.length > 0 || this.pending.mark !== null) this.schedule();
    if (this.writer.length > this.rules.foldAfterBytes) this.user.hasGrown();
  }

  /** Takes the changes of the content out of what waits. Returns who waits for them. */
  private takeBackFollowing(): (RecordWaiter | null)[] {
    const { changes, waiters, mark } = this.pending;
    this.pending = { ...newBatch<Change>(), mark };
    const following: (RecordWaiter | null)[] = [];
    changes.forEach((change, place) => {
      const waiter = waiters[place] ?? null;
      if (changesGenerations(change)) this.record(change, waiter);
      else following.push(waiter);
    });
    return following;
  }

  /** What is appended from here on goes to a new segment, which says how much counts of the one before. */
  private beginSegment(): void {
    this.unmarkedBefore ||= this.lastRecordFrame > this.markedFrames;
    this.markedFrames = 0;
    this.syncedFrames = 0;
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

  private async syncAndMark(): Promise<void> {
    for (;;) {
      if (this.failure) throw this.failure;
      const { writer } = this;
      // Frames appended while the sync runs are not covered by it: the mark says so.
      const covered = this.appendedFrames;
      const isUnmarked = this.lastRecordFrame > this.markedFrames || this.unmarkedBefore;
      const needsMark = isUnmarked && !this.store.isExact && !this.rules.isSelfContained;
      await this.syncStore();
      if (writer === this.writer) this.syncedFrames = covered;
      if (!needsMark) return;
      await this.appendMark(writer, covered);
      if (writer !== this.writer) continue;
      await this.syncOrStop(() => this.store.syncJournal());
      // Behind the mark, in what is now the segment before, may be frames that it does not cover.
      if (writer !== this.writer) return;
      this.markedFrames = Math.max(this.markedFrames, covered);
      this.unmarkedBefore = false;
      return;
    }
  }

  /** Of all that this owner has written, without a mark. */
  syncStore(): Promise<void> {
    return this.syncOrStop(() => this.store.sync());
  }

  /**
   * A failed sync leaves unknown what is durable, and asking again proves nothing: the page cache may have dropped what
   * it could not write.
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

  private appendMark(writer: FrameWriter, covered: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.pending.mark = { writer, covered, waiter: { recorded: (error) => (error ? reject(error) : resolve()) } };
      this.schedule();
    });
  }

  /** Waits for the end of the append that is scheduled or under way. */
  private boundary(): Promise<void> {
    if (!this.appending && !this.scheduled) return Promise.resolve();
    return new Promise((resolve) => this.boundaryWaiters.push(resolve));
  }

  /**
   * Runs `step` when all that was appended is applied, and lies in segments before the one that it is told. What is
   * recorded meanwhile is appended afterwards.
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
      if (this.pending.changes.length > 0 || this.pending.mark !== null) this.schedule();
    }
  }

  /** A header is durable that needs nothing before `segment`. */
  folded(segment: number): void {
    if (this.writer.identity.segment === segment) this.unmarkedBefore = false;
    this.older.forget(segment);
  }

  private fail(error: ArchipelagoError): void {
    if (this.failure) return;
    this.failure = error;
    this.options.log.error(
      { code: error.code, error: error.message },
      'the volume stops: only a takeover can tell what its store holds',
    );
  }

  /** Waits for the flushes that were asked for, and for appends. */
  async drain(): Promise<void> {
    // Who flushes learns of a failure; here only its end matters.
    await this.flushes.underWay?.catch(() => undefined);
    while (this.appending || this.scheduled) await this.boundary();
  }
}
