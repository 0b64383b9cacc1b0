/**
 * A volume or snapshot that this process serves: splits I/O into blocks, orders overlapping operations, and reads and
 * writes block objects.
 *
 * The fast path, a read or overwrite within one block whose object is open, needs no promise, closure or allocation.
 * Changes of a map entry are rare in the lifetime of a block, so their code favors readability (`entry-change.ts`).
 */
import { ArchipelagoError, assert, type Epoch, type Generation, isZero, type PageRef } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { type OpenMap, type PagedTree, SUB_BLOCKS, type WriterRecord } from '../../mapper/index.ts';
import {
  abandonedError,
  changes,
  type Extent,
  IO_FLUSH,
  IO_READ,
  IO_WRITE,
  IO_ZERO,
  type VolumeIo,
} from '../device.ts';
import { FreeSpaceQueue } from '../free-space.ts';
import type { ServingLease } from '../lease.ts';
import type { IoMeter } from '../meter.ts';
import type { ReadAheadBudget } from '../read-ahead/budget.ts';
import { ReadAhead } from '../read-ahead/read-ahead.ts';
import { findExtents, notServedNow } from './allocation.ts';
import type { Block } from './block.ts';
import { BlockBudget, SINGLE_VOLUME_LIMITS } from './block-budget.ts';
import { BlockLock } from './block-lock.ts';
import { BlockTable, type BlockTableOwner } from './block-table.ts';
import { readComposed } from './composed-reads.ts';
import { ContentRoots } from './content-roots.ts';
import { CopyAhead } from './copy-ahead.ts';
import { type CopyOptions, CopyRules } from './copy-rules.ts';
import { changeEntry, mayChangeEntry } from './entry-change.ts';
import { BlockFencer, type FenceOptions } from './fencing.ts';
import { HotSet } from './hot-set.ts';
import { type KnownDamage, NO_KNOWN_DAMAGE } from './known-damage.ts';
import { type MergePolicy, Merger } from './merge.ts';
import type { BlockChange } from './own-object.ts';
import { replaceBlock } from './replacement.ts';
import { Responses } from './responses.ts';
import { SealedOwnerships } from './sealed-ownerships.ts';
import { SequentialRun } from './sequential-run.ts';
import { ServedLog, type ServedLogOptions } from './served-log.ts';
import { Split, type SplitOwner } from './split.ts';
import { StoreTask } from './store-task.ts';
import { ZeroBacklog } from './zero-backlog.ts';
import { isComplete, withoutWritten, withZeroed } from './zeroed-sub-blocks.ts';

export interface ServedVolumeOptions extends CopyOptions {
  readonly blockStore: BlockStore;
  readonly pages: PagedTree;
  /** Null for a snapshot, which is immutable and needs no lease. */
  readonly owned: { readonly map: OpenMap; readonly epoch: Epoch; readonly lease: ServingLease } | null;
  readonly sizeBytes: number;
  readonly damage?: KnownDamage | undefined;
  /** Null disables the merging of partial blocks. */
  readonly mergePolicy?: MergePolicy | null;
  /** Returns true if merges may record content roots. */
  readonly recordsContentRoots?: () => boolean;
  /** Needed for background fencing, cooling and waiting for free space. Without it, no I/O waits for free space. */
  readonly fencing?: FenceOptions;
  readonly meter?: IoMeter | null;
  /** The process-wide bound on cached blocks. Without it, the volume has a bound of its own. */
  readonly blockBudget?: BlockBudget | undefined;
  /** Enables read-ahead. Even a snapshot must then be drained before `forgetBlocks`. */
  readonly readAheadBudget?: ReadAheadBudget | undefined;
  /** Shared with this node's earlier ownerships of the volume. */
  readonly sealedOwnerships?: SealedOwnerships;
  /** Required if the map has slots. `writeLog.takeOver` must then succeed before any I/O. */
  readonly logging?: ServedLogOptions;
}

export class ServedVolume implements SplitOwner, BlockTableOwner {
  readonly owned: ServedVolumeOptions['owned'];
  readonly pages: PagedTree;
  readonly blockSizeBytes: number;
  sizeBytes: number;
  private readonly subBlockBytes: number;
  readonly rules: CopyRules;
  readonly damage: KnownDamage;
  private readonly blocks: BlockTable;
  private readonly copyAhead: CopyAhead;
  readonly merger: Merger | null;
  /** Null for a snapshot. */
  readonly contentRoots: ContentRoots | null;
  /**
   * Null if no previous owner can still be writing. Specific to this ownership: fencing under an earlier one does not
   * count.
   */
  readonly fencer: BlockFencer | null;
  /** Null for a snapshot. */
  readonly hotSet: HotSet | null;
  /** Null if no write can have been logged, and none will be. */
  readonly writeLog: ServedLog | null;
  /** Null if the store may apply part of a change that it rejects as full. Such a change fails at once. */
  private readonly freeSpaceQueue: FreeSpaceQueue | null;
  private readonly readAhead: ReadAhead | null;
  private readonly backlog: ZeroBacklog;
  private readonly idleTasks: StoreTask[] = [];
  private readonly readRun = new SequentialRun();
  private readonly writeRun = new SequentialRun();
  private readonly idleSplits: Split[] = [];
  private readonly responses: Responses;
  private readonly meter: IoMeter | null;

  constructor(options: ServedVolumeOptions) {
    this.pages = options.pages;
    this.owned = options.owned;
    this.damage = options.damage ?? NO_KNOWN_DAMAGE;
    this.meter = options.meter ?? null;
    this.responses = new Responses(this.owned, this.meter, this.startChange.bind(this));
    this.backlog = new ZeroBacklog(this, this.responses);
    const budget = options.blockBudget ?? new BlockBudget(SINGLE_VOLUME_LIMITS);
    this.blocks = new BlockTable(this, options.blockStore, budget, this.responses);
    this.readAhead = options.readAheadBudget ? new ReadAhead(this, this.responses, options.readAheadBudget) : null;
    this.sizeBytes = options.sizeBytes;
    this.blockSizeBytes = options.blockSizeBytes;
    this.subBlockBytes = options.blockSizeBytes / SUB_BLOCKS;
    this.rules = new CopyRules(options, options.fencing?.log);
    this.copyAhead = new CopyAhead(this, this.blocks, this.responses);
    this.hotSet =
      options.owned &&
      new HotSet({
        map: options.owned.map,
        responses: this.responses,
        sealedOwnerships: options.sealedOwnerships ?? new SealedOwnerships(),
        clock: options.fencing?.clock ?? null,
        isChanging: (index) => this.blocks.get(index)?.isChanging === true,
      });
    this.writeLog = this.createWriteLog(options);
    const mayRecordRoot = () => options.recordsContentRoots?.() === true && this.writeLog?.isDrained !== false;
    this.contentRoots =
      options.owned && new ContentRoots(options.owned.map, this.responses, mayRecordRoot, this.startChange.bind(this));
    this.merger = options.owned && options.mergePolicy ? new Merger(this, options.mergePolicy) : null;
    assert(
      !options.owned?.map.hasUnclean || options.fencing !== undefined,
      'blocks that a previous owner may be writing are fenced',
    );
    this.fencer = options.owned?.map.hasUnclean && options.fencing ? new BlockFencer(this, options.fencing) : null;
    this.fencer?.start();
    this.freeSpaceQueue =
      options.owned?.map.store.isExact && options.fencing ? new FreeSpaceQueue(this, options.fencing.clock) : null;
  }

  private createWriteLog({ owned, logging, blockStore }: ServedVolumeOptions): ServedLog | null {
    if (owned === null || !(owned.map.hasSlots || logging?.budget)) return null;
    const slots = owned.map.openSlots();
    if (slots === null && !owned.map.hasSlots) return null;
    assert(slots !== null && logging !== undefined, 'a volume with slots replays its write log');
    return new ServedLog(this, this.responses, { slots, cipher: blockStore.cipher }, logging);
  }

  /**
   * Accepts an I/O within the volume's bounds. Call only while `admits` is true; otherwise the caller must hold the
   * I/O.
   */
  submit(io: VolumeIo): void {
    assert(this.responses.admitting, 'I/O is submitted only while the volume admits it');
    this.responses.inFlight++;
    if (changes(io.kind)) this.responses.changesInFlight++;
    if (io.kind !== IO_FLUSH) (io.kind === IO_READ ? this.readRun : this.writeRun).add(io);
    if (io.kind === IO_FLUSH) {
      this.copyAhead.recordFlush();
      this.responses.respondWhenDurable(io);
    } else if (io.kind === IO_READ) {
      if (this.writeLog === null) this.passOn(io);
      else this.writeLog.submit(io);
    } else if (this.contentRoots?.mayExist) this.contentRoots.clearBefore(io);
    else if (!this.responses.holdChange(io)) this.startChange(io);
  }

  /** Starts a change whose ownership is confirmed. */
  private startChange(io: VolumeIo): void {
    if (this.writeLog === null) {
      this.start(io);
      return;
    }
    this.freeSpaceQueue?.supersede(io);
    this.detectZeros(io);
    this.writeLog.submit(io);
  }

  /** Starts an admitted I/O below the write log. */
  passOn(io: VolumeIo): void {
    if (io.kind === IO_READ && this.readAhead !== null && !this.backlog.delays(io)) this.readAhead.read(io);
    else this.start(io);
  }

  /** Like `passOn`, but without read-ahead. */
  start(io: VolumeIo): void {
    if (this.backlog.delays(io)) this.backlog.add(io);
    else this.startNow(io);
  }

  startNow(io: VolumeIo): void {
    this.freeSpaceQueue?.supersede(io);
    const index = Math.floor(io.offset / this.blockSizeBytes);
    const start = io.offset - index * this.blockSizeBytes;
    if (start + io.length <= this.blockSizeBytes) this.submitToBlock(io, index, start);
    else (this.idleSplits.pop() ?? new Split(this)).start(io);
  }

  /** Also false once the map has stopped: I/O that arrives before the volume is released is held for the next owner. */
  get admits(): boolean {
    return this.responses.admitting && !this.owned?.map.failed && !this.responses.isSealed;
  }

  /** The log was found sealed, and only a takeover yields an unsealed one. */
  get isSealed(): boolean {
    return this.responses.isSealed;
  }

  /** The ownership epoch. Snapshots have none. */
  get epoch(): Epoch {
    assert(this.owned !== null, 'a snapshot has no epoch');
    return this.owned.epoch;
  }

  /**
   * Stops admitting I/O, and resolves when all admitted I/O has completed. Logged data stays in the write log, unless
   * `writeLog.suspend` has come first.
   */
  stopAdmitting(): Promise<void> {
    const { responses, writeLog } = this;
    this.freeSpaceQueue?.stop();
    this.readAhead?.clear();
    if (writeLog === null) return responses.drain();
    return responses.drain().then(() => {
      writeLog.pause();
      return responses.drain();
    });
  }

  /** Called when an I/O fails because the map has stopped. Only a takeover can determine the state in the store. */
  set onFailed(failed: () => void) {
    this.responses.onFailed = failed;
  }

  /**
   * Stops serving permanently, without responding to I/O in flight: I/O submitted under an epoch is acknowledged only
   * under that epoch. `takeBack` receives each such I/O once the store has completed it. Resolves after the last one.
   */
  async revoke(takeBack: (io: VolumeIo) => void): Promise<void> {
    this.responses.revoke(takeBack);
    this.fencer?.end();
    this.hotSet?.end();
    this.freeSpaceQueue?.end();
    this.writeLog?.stop();
    this.responses.releaseHeld();
    await this.stopAdmitting();
  }

  resumeAdmitting(): void {
    this.responses.admitting = true;
    this.writeLog?.resume();
    this.fencer?.start();
    this.hotSet?.scheduleCooling();
    this.freeSpaceQueue?.start();
  }

  /** Resolves when no block needs fencing. No snapshot may be taken before that. */
  async fenceAll(): Promise<void> {
    await this.fencer?.finish();
  }

  /** Submits I/O within one block: a whole I/O, or a part of a split one. */
  submitToBlock(io: VolumeIo, index: number, start: number): void {
    if (io.kind !== IO_READ) this.readAhead?.invalidate(io);
    this.detectZeros(io);
    let block = this.blocks.get(index);
    if (block === undefined) {
      const generation = this.pages.generationOf(index);
      if (generation === 0 && (io.kind === IO_READ || io.kind === IO_ZERO)) {
        if (io.kind === IO_READ) readHole(io);
        this.complete(io, null);
        return;
      }
      block = this.blocks.remember(index, generation);
    }
    block.used = true;
    // The I/O may complete at once, after which its submitter reuses it.
    const isStream = io.kind === IO_WRITE && this.copyAhead.recordWrite(block, io);
    if (block.mustWait(io, start) || this.waitsForMark(block, io)) block.queue.push(io);
    else this.startOn(block, io, start);
    if (isStream) this.copyAhead.advance(block);
  }

  /** Zeros are not stored as data. Writes smaller than a sub-block are not worth checking. */
  private detectZeros(io: VolumeIo): void {
    if (io.kind === IO_WRITE && io.length >= this.subBlockBytes && isZero(io.data)) io.kind = IO_ZERO;
  }

  /** Returns true if the I/O would change an object in a cold region. The block is then locked until it is hot. */
  private waitsForMark(block: Block, io: VolumeIo): boolean {
    if (io.kind === IO_READ || (block.object === null && io.kind === IO_ZERO)) return false;
    if (this.hotSet === null || this.hotSet.use(block.index)) return false;
    this.lockUntilMarked(block);
    return true;
  }

  private lockUntilMarked(block: Block): void {
    block.exclusive = true;
    this.markHot(block).then(
      () => this.markEnded(block, null),
      (error: unknown) => this.markEnded(block, ArchipelagoError.from(error, `marking block ${block.index} as hot`)),
    );
  }

  private markEnded(block: Block, error: ArchipelagoError | null): void {
    const failed: VolumeIo[] = [];
    for (let io = block.queue.first; error !== null && io !== null && io.kind !== IO_READ; io = block.queue.first) {
      block.queue.shift();
      failed.push(io);
    }
    block.exclusive = false;
    this.runQueue(block);
    for (const io of failed) this.complete(io, error);
  }

  markHot(block: Block): Promise<void> {
    return this.hotSet?.mark(block.index) ?? Promise.resolve();
  }

  /** Returns true if a change that no client has requested may start. It must lock its range before it yields. */
  mayChangeNow(block: Block): boolean {
    return this.admits && this.owned?.lease.valid === true && this.hotSet?.use(block.index) === true;
  }

  /** Starts an I/O that conflicts with no earlier one. */
  private startOn(block: Block, io: VolumeIo, start: number): void {
    if (io instanceof BlockLock) {
      io.grant(block);
      return;
    }
    if (this.changesEntry(block, io, start)) {
      if (mayChangeEntry(this, block, changeOf(io, start))) this.startEntryChange(block, io, start);
      else block.queue.push(io);
      return;
    }
    const { object, writable } = block;
    // A zero-length read only waits for the fence. It locks no range, so it must not use an object.
    if (object === null || io.length === 0) {
      if (io.kind === IO_READ) readHole(io);
      this.complete(io, null);
      return;
    }
    const task = this.takeTask(block, io, start, io.kind !== IO_READ);
    if (io.kind === IO_READ) {
      const source = block.sourceOf(start, io.length, this.rules.unitBytes);
      if (source === null || this.damage.has(source)) this.readPartial(block, io, start, task);
      else if (source.read(start, io.data, task)) this.endTask(task, null);
      return;
    }
    assert(writable !== null, 'an object that is changed in place is writable');
    this.trackZeroed(block, io, start);
    if (io.kind === IO_WRITE ? writable.write(start, io.data, task) : writable.zero(start, io.length, task))
      this.endTask(task, null);
  }

  /** Must be called when any change starts: a write that stayed in `zeroed` would be dropped with the block. */
  private trackZeroed(block: Block, io: VolumeIo, start: number): void {
    if (io.kind !== IO_WRITE)
      block.zeroed = withZeroed(block.zeroed, start, io.length, this.subBlockBytes, this.endOfBlock(block.index));
    else if (block.zeroed !== null) block.zeroed = withoutWritten(block.zeroed, start, io.length, this.subBlockBytes);
  }

  /** Returns true if the I/O changes the map entry: a first write, a copy-on-write, or zeroing the whole block. */
  private changesEntry(block: Block, io: VolumeIo, start: number): boolean {
    if (!changes(io.kind) || io.length === 0) return false;
    if (block.object === null) return io.kind === IO_WRITE;
    if (!block.owns(start, io.length, this.rules.unitBytes)) return true;
    return io.kind !== IO_WRITE && this.emptiesBlock(block, start, io.length);
  }

  /** Returns true if zeroing the range leaves no data in the block, counting the sub-blocks zeroed earlier. */
  emptiesBlock(block: Block, start: number, length: number): boolean {
    const end = this.endOfBlock(block.index);
    if (start === 0 && length >= end) return true;
    return block.zeroed !== null && isComplete(withZeroed(block.zeroed, start, length, this.subBlockBytes, end));
  }

  /** Returns the length of the block, which is shorter if the volume ends within it. */
  endOfBlock(index: number): number {
    const restBytes = this.sizeBytes - index * this.blockSizeBytes;
    return restBytes > 0 && restBytes < this.blockSizeBytes ? restBytes : this.blockSizeBytes;
  }

  private readPartial(block: Block, io: VolumeIo, start: number, task: StoreTask): void {
    readComposed(block, start, io.data, this.rules.unitBytes, io.isScan).then(
      () => this.endTask(task, null),
      (error: unknown) => this.endTask(task, ArchipelagoError.from(error, `block ${block.index}`)),
    );
  }

  private startEntryChange(block: Block, io: VolumeIo, start: number): void {
    const joined: VolumeIo[] = [];
    this.trackZeroed(block, io, start);
    changeEntry(this, block, changeOf(io, start), joined).then(
      () => this.entryChanged(block, [io, ...joined], null),
      (cause: unknown) => {
        const error = ArchipelagoError.from(cause, `block ${block.index}`);
        if (this.replacesMissing(block, io, error)) block.queue.unshiftAll(joined);
        else this.entryChanged(block, [io, ...joined], error);
      },
    );
  }

  /** Returns true if the I/O changes the whole block, and therefore needs none of its content. */
  coversBlock({ index }: Block, io: VolumeIo): boolean {
    return changes(io.kind) && io.offset === index * this.blockSizeBytes && io.length >= this.endOfBlock(index);
  }

  /** Repeats a failed change without the block's objects, if one of them is missing. Returns true if it does. */
  private replacesMissing(block: Block, io: VolumeIo, { code }: ArchipelagoError): boolean {
    if (code !== 'not-found' || !block.quiet || !this.coversBlock(block, io)) return false;
    block.exclusive = true;
    void this.replace(block, io).then((error) => {
      block.exclusive = false;
      this.entryChanged(block, [io], error);
    });
    return true;
  }

  replace(block: Block, io: VolumeIo): Promise<ArchipelagoError | null> {
    return replaceBlock(this, block, changeOf(io, 0).data).then(
      () => null,
      (error: unknown) => ArchipelagoError.from(error, `replacing block ${block.index}`),
    );
  }

  private entryChanged(block: Block, ios: readonly VolumeIo[], error: ArchipelagoError | null): void {
    // It is unknown how much of the range was zeroed.
    if (error !== null && ios[0]?.kind === IO_ZERO) block.zeroed = null;
    this.blockChanged(block);
    for (const io of ios) this.complete(io, block.describe(error));
    this.runQueue(block);
  }

  private takeTask(block: Block, io: VolumeIo, start: number, changes: boolean): StoreTask {
    const task = this.idleTasks.pop() ?? new StoreTask(this);
    task.block = block;
    task.io = io;
    task.startBytes = start;
    task.endBytes = start + io.length;
    task.changes = changes;
    if (this.meter !== null) task.beganMs = this.meter.nowMs();
    block.begin(task);
    return task;
  }

  /** Called when the store has completed an operation, synchronously or later. */
  endTask(task: StoreTask, error: ArchipelagoError | null): void {
    const { block, io } = task;
    assert(block !== null && io !== null, 'a task that ends was taken');
    this.meter?.stored(io.kind, task.beganMs);
    block.end(task);
    task.block = null;
    task.io = null;
    this.idleTasks.push(task);
    if (error !== null && this.replacesMissing(block, io, error)) return;
    // It is unknown how much of the range was zeroed.
    if (error !== null && io.kind === IO_ZERO) block.zeroed = null;
    this.complete(io, error === null ? null : block.describe(error));
    if (!block.queue.empty) this.runQueue(block);
  }

  runQueue(block: Block): void {
    // A reentrant call from an I/O that completed synchronously. The outer loop continues, so a long queue causes no
    // deep recursion.
    if (block.running) return;
    block.running = true;
    this.startQueued(block);
    block.running = false;
  }

  private startQueued(block: Block): void {
    for (let io = block.queue.first; io !== null && !block.exclusive; io = block.queue.first) {
      const start = io.offset - block.index * this.blockSizeBytes;
      if (block.conflicts(start, start + io.length, io.kind !== IO_READ)) return;
      // An entry change locks more than its own range, so it stays at the head until that is free.
      if (this.changesEntry(block, io, start) && !mayChangeEntry(this, block, changeOf(io, start))) return;
      if (this.waitsForMark(block, io)) return;
      block.queue.shift();
      this.startOn(block, io, start);
    }
  }

  /** Completes a whole I/O, or reports the completion of a part to its split. */
  complete(io: VolumeIo, error: ArchipelagoError | null): void {
    if (this.responses.excusesDiscard(io, error)) this.complete(io, null);
    else if ((error !== null || io.spaceDeadlineMs !== 0) && this.freeSpaceQueue?.holds(io, error)) {
      if (!io.part) this.responses.ended();
    } else this.responses.finish(io, error);
  }

  splitDone(split: Split, io: VolumeIo, error: ArchipelagoError | null): void {
    this.idleSplits.push(split);
    this.responses.finish(io, error);
  }

  // ---- I/O that has waited for free space ----

  resume(io: VolumeIo): void {
    if (io.isAbandoned()) this.refuse(io, abandonedError());
    else if (io.offset + io.length > this.sizeBytes)
      this.refuse(io, new ArchipelagoError('invalid-argument', 'past the end of the volume, which has shrunk'));
    else if (this.writeLog?.isRecorded(io))
      this.refuse(io, new ArchipelagoError('no-space', 'the store was full, and a later write has replaced the range'));
    else {
      if (!io.part) this.responses.inFlight++;
      const index = Math.floor(io.offset / this.blockSizeBytes);
      this.submitToBlock(io, index, io.offset - index * this.blockSizeBytes);
    }
  }

  refuse(io: VolumeIo, error: ArchipelagoError): void {
    if (io.part) {
      io.done(error);
      return;
    }
    this.responses.inFlight++;
    this.responses.respond(io, error);
  }

  /** Fails the I/O that waits for free space, because its client may have lost write access since it was admitted. */
  refuseWaiting(): void {
    this.freeSpaceQueue?.refuseAll();
  }

  // ---- merging of partial blocks ----

  get map(): OpenMap {
    assert(this.owned !== null, 'a snapshot has no map to change');
    return this.owned.map;
  }

  /** The ownership has ended. */
  get revoked(): boolean {
    return this.responses.revoked;
  }

  blockChanged(block: Block): void {
    this.merger?.blockChanged(block);
  }

  /** Number of partial blocks that were merged here. */
  get mergedBlocks(): number {
    return this.merger?.mergedBlocks ?? 0;
  }

  /** Returns a block. Its page must be loaded. */
  blockOf(index: number): Block {
    return this.blocks.get(index) ?? this.blocks.remember(index, this.pages.generationOf(index));
  }

  /**
   * Runs a short `work` with exclusive access to the block, as an operation that a drain waits for. Returns false
   * without running it if that is not possible immediately.
   */
  async withBlock(block: Block, work: () => Promise<void>): Promise<boolean> {
    const known = this.blocks.get(block.index) === block;
    if (!known || !this.admits || !block.idle || !this.owned?.lease.valid) return false;
    block.exclusive = true;
    block.used = true;
    this.responses.inFlight++;
    try {
      await work();
    } finally {
      block.exclusive = false;
      this.runQueue(block);
      this.responses.ended();
    }
    return true;
  }

  /**
   * Like `Device.extents`. Rejects with `stale-epoch` while I/O is not admitted, or if the ownership ends meanwhile.
   */
  extents(offsetBytes: number, lengthBytes: number, maxExtents: number, base?: PageRef | null): Promise<Extent[]> {
    return findExtents(this, offsetBytes, lengthBytes, maxExtents, base);
  }

  /** Completes a request that needs no block, once the ownership is confirmed. Call only while `admits` is true. */
  respondEmpty(io: VolumeIo): void {
    this.responses.inFlight++;
    this.responses.respond(io, null);
  }

  get isChanging(): boolean {
    return this.responses.changesInFlight > 0;
  }

  /**
   * Makes a new term durable, as an operation that a drain waits for. Rejects with `stale-epoch` if the volume is not
   * served here now.
   */
  async recordWriter(writer: WriterRecord): Promise<void> {
    const { map, responses } = this;
    if (!this.admits) throw notServedNow();
    responses.inFlight++;
    try {
      await map.recordEvenWhenFull({ kind: 'writer', writer });
      await map.flush();
    } catch (error) {
      if (map.failed) responses.onFailed?.();
      throw this.revoked ? notServedNow() : error;
    } finally {
      responses.ended();
    }
  }

  /** Drops all cached blocks. Call only while no I/O is in flight: after a snapshot point, or when closing. */
  forgetBlocks(): void {
    this.blocks.clear();
  }

  /** Lets backups, clones and later owners use what this owner has cached of the generations that a snapshot closed. */
  confirmClosed(): void {
    this.blocks.confirmClosed();
  }

  /** Returns true if no owner will ever change an object of this generation of the volume. */
  isImmutable(generation: Generation): boolean {
    return this.blocks.isImmutable(generation);
  }

  /** Drops all map entries from `index` on, with one record. The volume must be drained. */
  async dropBlocksFrom(index: number): Promise<void> {
    assert(!this.responses.admitting && this.responses.inFlight === 0, 'a volume is truncated while it is drained');
    this.forgetBlocks();
    if (this.contentRoots?.mayExist) await this.contentRoots.clear();
    await this.map.recordChange({ kind: 'truncate', index });
  }
}

function changeOf(io: VolumeIo, start: number): BlockChange {
  return { start, length: io.length, data: io.kind === IO_WRITE ? io.data : null, isScan: io.isScan };
}

function readHole(io: VolumeIo): void {
  if (io.takesHoles) io.hole = true;
  else io.data.fill(0);
}
