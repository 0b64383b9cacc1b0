/**
 * The write log of one ownership of a volume (ADR 79). A small write is *logged*: it is acknowledged once its frame is
 * applied, stays in the *overlay*, and goes *home* to the volume below later. Other changes are made *in place*.
 *
 * Invariant: the volume's content is the volume below, with the frames from the stored `start` on applied in order.
 * Acknowledgements and reads reflect only that content, and overlapping changes take effect in their order of arrival.
 */
import { ArchipelagoError, type BufferPool, type Clock, type Timer } from '../../base/index.ts';
import type { RecordCipher, SlotStore } from '../../blocker/index.ts';
import { abandonedError, IO_READ, IO_WRITE, type VolumeIo } from '../device.ts';
import { IoQueue } from '../io-queue.ts';
import { Appender, FRAMES_IN_FLIGHT, type SentFrame } from './appender.ts';
import { Cancel, Cancels, hasWholeSectors, type Settle } from './cancels.ts';
import { FrameCodec, type Range } from './frames.ts';
import { LogOverlay } from './overlay.ts';
import { LogPolicy } from './policy.ts';
import { salvageReplay, selectReplay } from './replay.ts';
import { Slots } from './slots.ts';
import { executeBelow, type VolumeBelow } from './volume-below.ts';
import { LOG_FACTOR, overlaps, WriteHome } from './write-home.ts';

const IDLE_MS = 5000;
/** How long changes wait for room. A write-home on a stalled OSD must not stop the volume's other blocks. */
const STALL_MS = 500;
const SIZES = { slotBytes: 4 << 20, frameBytes: 1 << 20, loggedBytes: 32 << 10 };

/** Totals that several logs may share. */
export interface LogCounters {
  loggedWrites: number;
  loggedBytes: number;
  frames: number;
  writeHomes: number;
  replayedFrames: number;
}

export function newLogCounters(): LogCounters {
  return { loggedWrites: 0, loggedBytes: 0, frames: 0, writeHomes: 0, replayedFrames: 0 };
}

export interface WriteLogOptions {
  readonly logId: number;
  readonly epoch: number;
  readonly blockSizeBytes: number;
  readonly isErasureCoded: () => boolean;
  readonly store: SlotStore;
  readonly below: VolumeBelow;
  readonly cipher?: RecordCipher | undefined;
  readonly pool: BufferPool;
  readonly clock: Clock;
  /** Runs a callback in a later event loop iteration. */
  readonly later: (run: () => void) => void;
  /** Called once when the log stops, before its I/O fails. Only a takeover can continue it. */
  readonly onStopped: (error: ArchipelagoError) => void;
  readonly counters?: LogCounters;
  /** The maximum sizes of a slot, a frame and a logged write. */
  readonly sizes?: typeof SIZES;
}

export class WriteLog {
  /** Set once the log has stopped. */
  failure: ArchipelagoError | null = null;
  private readonly options: WriteLogOptions;
  private readonly below: VolumeBelow;
  private readonly loggedBytes: number;
  private readonly codec: FrameCodec;
  private readonly slots: Slots;
  private readonly appender: Appender;
  private readonly overlay: LogOverlay;
  private readonly homes: WriteHome;
  private readonly cancels: Cancels;
  private readonly policy: LogPolicy;
  private readonly counters: LogCounters;
  /** The first change waits for a lock or for memory, and the others keep their order behind it. */
  private readonly changes = new IoQueue();
  /** The policy's decision for the first of `changes`, or null before it is made. */
  private pays: boolean | null = null;
  private isStarting = false;
  private lockedReads: VolumeIo[] = [];
  private readonly drains: Settle[] = [];
  private isOpen = false;
  private limitBytes = 0;
  private limitBlocks = Number.POSITIVE_INFINITY;
  /** The log lacks room after a new limit or a stall. Writes go in place meanwhile, because that can last long. */
  private isOverdrawn = false;
  private isFull = false;
  private isIdle = false;
  private lastLoggedMs = 0;
  private idleTimer: Timer | null = null;
  private stallTimer: Timer | null = null;

  constructor(options: WriteLogOptions) {
    const { slotBytes, frameBytes, loggedBytes } = options.sizes ?? SIZES;
    this.options = options;
    this.below = options.below;
    this.loggedBytes = loggedBytes;
    this.codec = new FrameCodec(options.logId, options.pool, options.cipher);
    this.slots = new Slots(options.store, this, slotBytes - frameBytes);
    this.appender = new Appender(this, { ...options, codec: this.codec, slots: this.slots, frameBytes });
    this.overlay = new LogOverlay(options.blockSizeBytes, options.pool);
    this.homes = new WriteHome(this, { ...options, overlay: this.overlay });
    this.cancels = new Cancels(this, { ...options, overlay: this.overlay, appender: this.appender, homes: this.homes });
    this.policy = new LogPolicy(options.blockSizeBytes, options.isErasureCoded);
    this.counters = options.counters ?? newLogCounters();
  }

  /**
   * Seals and replays the log, also after a handover. It must succeed before any other call but `stop`, and writes
   * nothing home. `recordedEnd` is the last `end` that the registry has, or 0. With `acceptsLoss`, a damaged log is
   * replayed as far as it is readable, and is intact again once it is drained and trimmed.
   */
  async takeOver(recordedEnd: number, acceptsLoss = false) {
    let damage: ArchipelagoError | null = null;
    const { start, frames, end } = await this.slots
      .takeOver(this.codec, acceptsLoss)
      .then((stored) => selectReplay(this.options.logId, stored, recordedEnd))
      .catch(async (error: unknown) => {
        if (!(acceptsLoss && error instanceof ArchipelagoError && error.code === 'corrupt')) throw error;
        damage = error;
        return salvageReplay(await this.slots.salvage(this.codec));
      });
    this.overlay.startAt(start);
    for (const frame of frames) {
      for (const record of frame.records) if (record.data.byteLength > 0) this.overlay.reserve(record);
      this.overlay.apply(frame);
    }
    this.appender.startAt(end);
    this.releaseSlots(start);
    // If only a void frame has this `start`, no recorded end would reveal its loss.
    if (start > (frames.at(-1)?.start ?? 1) || damage !== null) await this.cancels.appendFrame();
    if (this.failure !== null) throw this.failure;
    this.isOpen = true;
    if (this.isInUse) this.recordActivity();
    this.counters.replayedFrames += frames.length;
    return { frames: frames.length, damage: damage as ArchipelagoError | null };
  }

  /** The first frame that is not applied. The registry records it, so that a takeover detects lost frames. */
  get end(): number {
    return this.appender.end;
  }

  /** The memory of the overlay. A replay can exceed the limit, because it includes records that are home. */
  get heldBytes(): number {
    return this.overlay.heldBytes;
  }

  /** Set while a block cannot go home. No write is logged meanwhile. */
  get homeError(): ArchipelagoError | null {
    return this.homes.error;
  }

  /** Identifies the write-home that has been in flight longest, if any. */
  get oldestHome(): object | undefined {
    return this.homes.oldest;
  }

  /** True if the volume below has all logged data, and a replay would apply nothing. */
  get isDrained(): boolean {
    return !this.isInUse;
  }

  /** Returns true if a replay could undo a change of the range. */
  isRecorded(range: Range): boolean {
    return !this.overlay.isEmpty && this.overlay.isRecorded(range);
  }

  /** Returns the parts of a range that the volume below has outdated data for, ascending. */
  dirtyIn(range: Range): Range[] {
    return this.overlay.dirtyIn(range);
  }

  /** Like `dirtyIn`, but returns whole blocks, which takes less time. */
  dirtyBlocksIn(range: Range): Range[] {
    const blocks: Range[] = [];
    for (let block = this.overlay.oldest; block !== null; block = block.newer) blocks.push(this.overlay.rangeOf(block));
    return blocks.filter((block) => overlaps(block, range)).sort((a, b) => a.offset - b.offset);
  }

  /** Returns true if the I/O is a write that a record can hold. */
  isLoggable(io: VolumeIo): boolean {
    return io.kind === IO_WRITE && io.length > 0 && io.length <= this.loggedBytes && hasWholeSectors(io);
  }

  /**
   * Sets the memory of the overlay. With 0, which is the initial limit, all goes home and nothing is logged. Once the
   * log has records in `blocks` blocks, writes to other blocks go in place.
   */
  setLimit(bytes: number, blocks = Number.POSITIVE_INFINITY): void {
    this.limitBlocks = blocks;
    const isLowered = bytes < this.limitBytes || this.limitBytes === 0;
    this.limitBytes = bytes;
    this.isOverdrawn ||= isLowered && !this.hasRoom;
    if (bytes > 0) this.slots.fitTo(bytes);
    this.advance();
  }

  /** Resumes logging after a full store. A timer must not do that, because each attempt forces some writes. */
  spaceFreed(): void {
    this.isFull = false;
  }

  /** Accepts a read, a write or a zeroing. */
  submit(io: VolumeIo): void {
    if (this.failure !== null) this.below.respond(io, this.failure);
    else if (io.kind === IO_READ) this.read(io);
    else {
      this.changes.push(io);
      this.startChanges();
    }
  }

  /**
   * Resolves when the volume below has all logged data, and a replay would apply nothing. No write is logged meanwhile.
   * If it rejects, the log keeps its data.
   */
  drain(): Promise<void> {
    if (this.failure !== null) return Promise.reject(this.failure);
    return new Promise((resolve, reject) => {
      this.drains.push((error) => (error === null ? resolve() : reject(error)));
      this.homes.endDelay();
      this.advance();
    });
  }

  /** Resolves when no slot waits to be emptied, or the log has stopped. */
  trimmed(): Promise<void> {
    return this.slots.trimmed();
  }

  /** Ends the log, and fails the I/O that it holds. The volume below must still complete its operations in flight. */
  stop(error: ArchipelagoError): void {
    if (this.failure !== null) return;
    this.failure = error;
    this.idleTimer?.cancel();
    this.stallTimer?.cancel();
    this.homes.endDelay();
    this.slots.stop();
    this.options.onStopped(error);
    const held = [...this.appender.stop(), ...this.lockedReads.splice(0)];
    for (let io = this.changes.shift(); io !== null; io = this.changes.shift()) held.push(io);
    for (const io of held) this.complete(io, error);
    this.endDrains(error);
  }

  // ---- for the appender, the slots, the cancels and the write-homes ----

  get oldestNeeded(): number {
    return this.overlay.oldest?.since?.sequence ?? Infinity;
  }

  applied(frame: SentFrame): void {
    this.counters.frames++;
    this.overlay.apply(frame);
    this.overlay.expire(frame.start);
    this.releaseSlots(frame.start);
    for (const record of frame.records) this.complete(record, null);
    this.advance();
  }

  storeFull(): void {
    this.isFull = true;
  }

  isLocked(range: Range): boolean {
    return this.cancels.isLocked(range);
  }

  unlocked(): void {
    const reads = this.lockedReads;
    this.lockedReads = [];
    for (const read of reads) this.submit(read);
    this.advance();
  }

  retryHomes(): void {
    this.advance();
  }

  homeEnded(error: ArchipelagoError | null): void {
    if (error === null) this.counters.writeHomes++;
    else this.endDrains(error);
    this.advance();
  }

  // ---- reads ----

  private read(io: VolumeIo): void {
    if (this.isLocked(io)) {
      this.lockedReads.push(io);
      return;
    }
    const dirty = this.overlay.isEmpty ? null : this.overlay.dirtyIn(io);
    if (dirty === null || dirty.length === 0) this.below.passOn(io);
    else if (dirty[0]?.length !== io.length) void this.readThrough(io, dirty);
    else {
      this.overlay.copy(io.offset, io.data);
      this.below.respond(io, null);
    }
  }

  /** The pieces are copied first: they may go home and leave the overlay after the volume below was read. */
  private async readThrough(io: VolumeIo, dirty: readonly Range[]): Promise<void> {
    const { pieces, buffer } = this.overlay.copyOf(dirty);
    const error = await executeBelow(this.below, io);
    if (io.hole) io.data.fill(0);
    io.hole = false;
    for (const { offset, data } of pieces) io.data.set(data, offset - io.offset);
    this.options.pool.release(buffer);
    this.below.respond(io, error);
  }

  // ---- changes ----

  private get isLogging(): boolean {
    return this.limitBytes > 0 && !this.isFull && this.drains.length === 0 && this.homes.error === null;
  }

  private get hasRoom(): boolean {
    const { overlay, limitBytes } = this;
    return overlay.heldBytes < limitBytes && overlay.logBytesOf(overlay.oldest) < limitBytes * LOG_FACTOR;
  }

  /** Changes wait for memory here and not in the appender, where they would block the cancel that frees it. */
  private startChanges(): void {
    // A response can submit the next I/O. The outer loop continues with it.
    if (this.isStarting) return;
    this.isStarting = true;
    for (let io = this.changes.first; io !== null && !this.isLocked(io); io = this.changes.first) {
      const isLogged = this.shouldLog(io);
      if (isLogged && !this.hasRoom) {
        this.stallTimer ??= this.options.clock.setTimer(STALL_MS, this.checkStall);
        break;
      }
      this.changes.shift();
      this.pays = null;
      if (io.isAbandoned()) this.below.respond(io, abandonedError());
      else if (isLogged) this.log(io);
      else if (!this.isRecorded(io)) this.below.passOn(io);
      else void this.cancels.overwriteRecords(io);
    }
    this.isStarting = false;
  }

  private shouldLog(io: VolumeIo): boolean {
    if (!this.isLogging || !this.isLoggable(io)) return false;
    this.isOverdrawn &&= !this.hasRoom;
    if (this.isOverdrawn || !this.overlay.fitsBlocks(io, this.limitBlocks)) return false;
    this.pays ??= this.policy.observe(io, this.below.changesInFlight, this.limitBytes);
    return (this.pays || this.overlay.isRecorded(io) || this.below.changesEntry(io)) && !this.below.isDamaged(io);
  }

  private log(write: VolumeIo): void {
    this.counters.loggedWrites++;
    this.counters.loggedBytes += write.length;
    this.overlay.reserve(write);
    this.appender.add(write);
    this.recordActivity();
  }

  private complete(io: VolumeIo, error: ArchipelagoError | null): void {
    if (io instanceof Cancel) io.done(error);
    else this.below.respond(io, error);
  }

  // ---- background work ----

  private get isInUse(): boolean {
    return !this.overlay.isEmpty || this.slots.retainsFrames;
  }

  /** Starts all that a change of state may have made possible. */
  private advance(): void {
    this.startChanges();
    if (!this.isOpen || this.failure !== null) return;
    const isEmptying = this.isIdle || !this.isLogging;
    this.homes.startDue(isEmptying ? 0 : this.limitBytes);
    if (!isEmptying || this.overlay.heldBytes > 0 || !this.appender.isIdle) return;
    // Records that are home are replayed until a frame with a later `start` is stored.
    if (this.isInUse) void this.cancels.appendFrame();
    // A change that holds a lock has yet to append its cancel.
    else if (!this.cancels.hasLocks) this.endDrains(null);
  }

  private endDrains(error: ArchipelagoError | null): void {
    for (const settle of this.drains.splice(0)) settle(error);
  }

  private releaseSlots(storedStart: number): void {
    this.slots.release(storedStart, this.overlay.isEmpty ? 0 : FRAMES_IN_FLIGHT);
  }

  private recordActivity(): void {
    this.isIdle = false;
    this.lastLoggedMs = this.options.clock.nowMs();
    this.idleTimer ??= this.options.clock.setTimer(IDLE_MS, this.checkIdle);
  }

  private readonly checkStall = (): void => {
    this.stallTimer = null;
    this.isOverdrawn ||= this.options.clock.nowMs() - this.lastLoggedMs >= STALL_MS;
    this.startChanges();
  };

  private readonly checkIdle = (): void => {
    const { clock } = this.options;
    const restMs = this.lastLoggedMs + IDLE_MS - clock.nowMs();
    this.isIdle = restMs <= 0;
    this.idleTimer = this.isIdle ? null : clock.setTimer(restMs, this.checkIdle);
    if (this.isIdle) this.advance();
  };
}
