/**
 * Keeps the files of the disk cache in step with its queues: loads, writes and removes segments, reads the chunks that
 * an eviction moves, and saves indexes.
 */
import { type Clock, pageAlignedBytes, TokenBucket } from '../../base/index.ts';
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { CacheAdmission } from './admission.ts';
import { type CacheDisk, readProblem, type SegmentFile } from './disk.ts';
import { Eviction, type Move } from './eviction.ts';
import { checkIndex, indexBytes } from './index-file.ts';
import type { CacheMonitor } from './monitor.ts';
import type { Segment } from './segment.ts';
import { BATCH_SLOTS, type SegmentQueues } from './segment-queues.ts';

/** The cache may share its file system with the Raft log, or land on the root file system if a mount is missing. */
const FREE_SHARE = 1 / 20;
const MAX_KEPT_FREE_BYTES = 8 * 2 ** 30;
/** A snapshot or a healing can outdate all indexes at once. */
const INDEX_BYTES_PER_SECOND = 2 << 20;
const INDEX_BURST_MS = 8_000;

export interface SegmentFilesOptions {
  readonly queues: SegmentQueues;
  readonly disk: CacheDisk;
  readonly monitor: CacheMonitor;
  readonly admission: CacheAdmission;
  readonly clock: Clock;
  /** Returns the stamp of new indexes, or null if none may be saved. */
  readonly stamp: () => string | null;
  /** Receives each error of the disk. The caller must then close this object. */
  readonly failed: (error: unknown) => void;
}

export class SegmentFiles {
  private readonly options: SegmentFilesOptions;
  private readonly indexBudget = new TokenBucket(INDEX_BYTES_PER_SECOND, INDEX_BURST_MS);
  /** One task at a time uses the disk, so that none finds a file removed by another. */
  private lastTask: Promise<void> = Promise.resolve();
  private readonly eviction: Eviction;
  private readonly moveBuffer = pageAlignedBytes(BATCH_SLOTS * CHUNK_BYTES);
  private isWriteQueued = false;
  private isMoveQueued = false;
  private isClosed = false;

  constructor(options: SegmentFilesOptions) {
    this.options = options;
    this.eviction = new Eviction(options.queues);
    options.queues.onChange = () => {
      this.queueWrite();
      this.queueMove();
    };
  }

  /** Keeps the segments whose indexes have the stamp of `loadedStamp`, and then lets the queues accept chunks. */
  open(loadedStamp: () => string | null): Promise<void> {
    const { queues, disk, monitor } = this.options;
    return this.inTurn(async () => {
      const numbers = await monitor.watch(disk.list());
      for (const [place, number] of numbers.entries()) {
        if (this.isClosed) return;
        // One frame stays free for the moves.
        const fits = numbers.length - place < queues.geometry.frames;
        try {
          if (fits && (await monitor.watch(this.load(number, loadedStamp)))) continue;
        } catch (error) {
          // The other segments may be readable, so this does not suspend the cache.
          monitor.fail(error);
        }
        await monitor.watch(disk.remove(number));
      }
      if (!this.isClosed) queues.nextNumber = (numbers.at(-1) ?? 0) + 1;
      this.queueMove();
    });
  }

  /** Writes the open batches and outdated indexes, and checks the directory. `isFinal` lifts the rate limit. */
  async maintain(isFinal = false): Promise<void> {
    const { queues, disk, monitor, clock } = this.options;
    queues.endBatches();
    await this.inTurn(async () => {
      const segment = queues.segments().findLast(({ file }) => file !== null);
      if (segment === undefined) return;
      await monitor.watch(disk.expect(segment.number));
      await monitor.watch(this.makeSpace(0));
    });
    for (const segment of queues.segments().reverse()) {
      if (!segment.needsIndex) continue;
      if (!isFinal && !this.indexBudget.tryTake(indexBytes(segment.writtenSlots), clock.nowMs())) return;
      await this.inTurn(() => this.saveIndex(segment));
    }
  }

  /** Waits for the operations in flight, however long the disk stalls. It never rejects. */
  async close(removesFiles: boolean): Promise<void> {
    const { queues, disk, monitor } = this.options;
    this.isClosed = true;
    queues.nextNumber = null;
    await this.lastTask;
    // Errors are harmless: the chunks have checksums, and the next opening removes the files that remain.
    for (const { file, number } of [...queues.evicted, ...queues.segments()]) {
      if (file !== null) await Promise.allSettled([monitor.watch(file.close())]);
      if (removesFiles) await Promise.allSettled([monitor.watch(disk.remove(number))]);
    }
  }

  private async load(number: number, loadedStamp: () => string | null): Promise<boolean> {
    const { queues, disk } = this.options;
    const index = loadedStamp() === null ? null : await disk.readIndex(number);
    if (index === null) return false;
    const file = await disk.open(number);
    // A healing may have arrived during the reads.
    const stamp = loadedStamp();
    const slots = stamp === null || this.isClosed ? 0 : checkIndex(index, stamp);
    const isUsable = slots > 0 && slots <= queues.geometry.segmentSlots;
    if (isUsable) queues.load(number, slots, index).file = file;
    else await file.close();
    return isUsable;
  }

  private queueWrite(): void {
    if (this.isWriteQueued || this.options.queues.nextBatch() === null) return;
    this.isWriteQueued = true;
    void this.inTurn(async () => {
      this.isWriteQueued = false;
      // Later batches wait for their own turn, so that constant fills do not starve the indexes.
      for (let count = this.options.queues.batches.length; count > 0 && !this.isClosed; count--)
        await this.options.monitor.watch(this.writeBatch());
      this.queueMove();
    });
  }

  private async writeBatch(): Promise<void> {
    const { queues, monitor } = this.options;
    const batch = queues.nextBatch();
    if (batch === null) return;
    const { segment, firstSlot, slots, buffer } = batch;
    segment.file ??= await this.create(segment);
    await segment.file.write(buffer.subarray(0, slots * CHUNK_BYTES), (firstSlot - segment.firstSlot) * CHUNK_BYTES);
    monitor.writtenBytes += slots * CHUNK_BYTES;
    queues.batchWritten(batch);
  }

  /** A move that is refused starts again after the next batch or maintenance. */
  private queueMove(): void {
    if (this.options.queues.nextNumber === null || this.eviction.advance() === null || this.isMoveQueued) return;
    this.isMoveQueued = true;
    void this.inTurn(async () => {
      const move = this.eviction.advance();
      const mayContinue = move === null || (await this.options.monitor.watch(this.move(move)));
      this.isMoveQueued = false;
      if (mayContinue) this.queueMove();
    });
  }

  private async move(move: Move): Promise<boolean> {
    const { monitor, admission } = this.options;
    const { segment, firstSlot, slots } = move;
    const buffer = this.moveBuffer;
    const length = slots * CHUNK_BYTES;
    const problem = await new Promise<string | null>((resolve) =>
      segment.file!.read(buffer, 0, length, (firstSlot - segment.firstSlot) * CHUNK_BYTES, (error, count) =>
        resolve(readProblem(error, count, length)),
      ),
    );
    if (this.isClosed) return false;
    if (problem === null) return this.eviction.complete(move, buffer, () => admission.takeChunk(false));
    monitor.fail(problem);
    this.eviction.abandon(move);
    return true;
  }

  private async create(segment: Segment): Promise<SegmentFile> {
    const { queues, disk } = this.options;
    await this.makeSpace(queues.geometry.segmentSlots * CHUNK_BYTES);
    return disk.create(segment.number);
  }

  /** Evicts further segments if other files have taken the cache's space. Throws if only one is left. */
  private async makeSpace(neededBytes: number): Promise<void> {
    const { queues, disk, monitor } = this.options;
    for (;;) {
      await this.removeEvicted();
      const { totalBytes, freeBytes } = await disk.space();
      if (freeBytes >= Math.min(totalBytes * FREE_SHARE, MAX_KEPT_FREE_BYTES) + neededBytes) return;
      const segments = queues.segments();
      const victim = segments.find(({ batches }) => batches.length === 0);
      if (victim === undefined || segments.length === 1) throw new Error('its file system is full');
      monitor.report('its file system has too little free space for the configured size');
      queues.evict(victim);
    }
  }

  private async removeEvicted(): Promise<void> {
    const { queues, disk } = this.options;
    for (let segment = queues.evicted.shift(); segment !== undefined; segment = queues.evicted.shift()) {
      await segment.file?.close();
      await disk.remove(segment.number);
    }
  }

  private async saveIndex(segment: Segment): Promise<void> {
    const { queues, monitor } = this.options;
    const stamp = this.options.stamp();
    segment.needsIndex = false;
    if (stamp === null || segment.file === null || queues.segmentOf(segment.firstSlot) !== segment) return;
    const index = queues.indexOf(segment, stamp);
    if (index.byteLength === indexBytes(0)) return;
    await monitor.watch(segment.file.saveIndex(index));
    monitor.writtenBytes += index.byteLength;
  }

  private inTurn(task: () => Promise<void>): Promise<void> {
    this.lastTask = this.lastTask.then(() => (this.isClosed ? undefined : task())).catch(this.options.failed);
    return this.lastTask;
  }
}
