/**
 * A *write-home* copies the dirty sectors of one block to the volume below. The block with the oldest record goes
 * first, so that the log's `start` advances.
 *
 * Invariant: a block has at most one write-home in flight, and none starts while a change in place locks it. Sectors
 * stay dirty until a write-home of their current data has succeeded.
 */
import { ArchipelagoError, type BufferPool, type Clock, type Timer } from '../../base/index.ts';
import { PAGE_BYTES, type Range } from './frames.ts';
import type { LoggedBlock, LogOverlay, Piece } from './overlay.ts';
import type { VolumeBelow } from './volume-below.ts';

/** The log may be this many times as large as the overlay. */
export const LOG_FACTOR = 3;
/** The share of a limit from which blocks go home, so that writes rarely wait. */
const HIGH_WATER = 7 / 8;
/** More would shorten a drain, but pause the guest for longer on saturated OSDs. */
const BLOCKS_IN_FLIGHT = 16;
const RETRY_MS = 1000;

export interface WriteHomeOwner {
  isLocked(range: Range): boolean;
  storeFull(): void;
  homeEnded(error: ArchipelagoError | null): void;
  /** Failed write-homes may be repeated. */
  retryHomes(): void;
}

export interface WriteHomeOptions {
  readonly blockSizeBytes: number;
  readonly overlay: LogOverlay;
  readonly below: VolumeBelow;
  readonly pool: BufferPool;
  readonly clock: Clock;
}

export function overlaps(a: Range, b: Range): boolean {
  return a.offset < b.offset + b.length && b.offset < a.offset + a.length;
}

export class WriteHome {
  private readonly owner: WriteHomeOwner;
  private readonly options: WriteHomeOptions;
  private readonly inFlight = new Map<LoggedBlock, Promise<void>>();
  /** The memory that the write-homes in flight will free. */
  private takenBytes = 0;
  /** The blocks whose last write-home has failed. */
  private readonly errors = new Map<LoggedBlock, ArchipelagoError>();
  /** The failed blocks that wait for `retryTimer`. */
  private readonly delayed = new Set<LoggedBlock>();
  private retryTimer: Timer | null = null;

  constructor(owner: WriteHomeOwner, options: WriteHomeOptions) {
    this.owner = owner;
    this.options = options;
  }

  /** The error of a block that cannot go home. It ends when the block is home or overwritten. */
  get error(): ArchipelagoError | null {
    if (this.errors.size === 0) return null;
    for (const [block, error] of this.errors) {
      if (block.since !== null) return error;
      this.errors.delete(block);
    }
    return null;
  }

  /** Identifies the write-home that has been in flight longest, if any. */
  get oldest(): object | undefined {
    return this.inFlight.values().next().value;
  }

  /** Starts the write-homes that bring the overlay and the log below their high-water marks. */
  startDue(limitBytes: number): void {
    const { overlay } = this.options;
    const markBytes = limitBytes * HIGH_WATER;
    for (let block = overlay.oldest; block !== null && this.inFlight.size < BLOCKS_IN_FLIGHT; block = block.newer) {
      const needsMemory = overlay.heldBytes - this.takenBytes > markBytes;
      if (!needsMemory && overlay.logBytesOf(block) <= markBytes * LOG_FACTOR) return;
      if (this.inFlight.has(block) || this.delayed.has(block) || this.owner.isLocked(overlay.rangeOf(block))) continue;
      this.inFlight.set(block, this.run(block));
    }
  }

  /** Resolves when the write-homes that now overlap the range have ended. */
  async settled(range: Range): Promise<void> {
    const running = [...this.inFlight].filter(([block]) => overlaps(range, this.options.overlay.rangeOf(block)));
    for (const [, ended] of running) await ended;
  }

  /** Copies the dirty sectors of a locked range within one block to the volume below. They stay dirty. */
  async writeLocked(range: Range): Promise<ArchipelagoError | null> {
    const { overlay, pool, blockSizeBytes } = this.options;
    const dirty = overlay.dirtyIn(range);
    if (dirty.length === 0) return null;
    const { pieces, buffer } = overlay.copyOf(dirty);
    const error = await this.write({ index: Math.floor(range.offset / blockSizeBytes) }, pieces, false);
    pool.release(buffer);
    return error;
  }

  /** Ends the delay of the failed blocks. */
  endDelay(): void {
    this.retryTimer?.cancel();
    this.retryTimer = null;
    this.delayed.clear();
  }

  private async run(block: LoggedBlock): Promise<void> {
    const { overlay, pool } = this.options;
    const { pieces, buffer, point } = overlay.take(block);
    const bytes = block.dirtyPages * PAGE_BYTES;
    this.takenBytes += bytes;
    let error = await this.write(block, pieces, false);
    if (error?.code === 'no-space') {
      // The data is acknowledged, so it must be written. Logging stops first, which bounds the excess.
      this.owner.storeFull();
      error = await this.write(block, pieces, true);
    }
    pool.release(buffer);
    this.takenBytes -= bytes;
    this.inFlight.delete(block);
    if (error === null) {
      this.errors.delete(block);
      overlay.wentHome(block, point);
    } else this.delay(block, error);
    this.owner.homeEnded(error);
  }

  private write(
    { index }: Pick<LoggedBlock, 'index'>,
    pieces: Piece[],
    evenWhenFull: boolean,
  ): Promise<ArchipelagoError | null> {
    return this.options.below.writeHome(index, pieces, evenWhenFull).then(
      () => null,
      (error: unknown) => ArchipelagoError.from(error, `writing logged data to block ${index}`),
    );
  }

  private delay(block: LoggedBlock, error: ArchipelagoError): void {
    this.errors.set(block, error);
    this.delayed.add(block);
    this.retryTimer ??= this.options.clock.setTimer(RETRY_MS, () => {
      this.endDelay();
      this.owner.retryHomes();
    });
  }
}
