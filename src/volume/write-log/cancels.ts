/**
 * Changes in place that overlap records of the write log. A *cancel* voids the earlier records in its range.
 *
 * A replay would undo a change in place that overlaps a record. Such a change therefore:
 *
 * 1. locks its range against reads, changes and write-homes, and waits for the write-homes in flight;
 * 2. changes the volume below;
 * 3. appends a cancel: for its whole range, or after an error only for the records that are home;
 * 4. unlocks the range and responds.
 *
 * Records have whole sectors. A change that splits a sector locks and cancels all of it, and first writes it home.
 *
 * Invariant: no read or response shows a change that a replay would undo.
 */
import { type ArchipelagoError, SECTOR_BYTES } from '../../base/index.ts';
import { VolumeIo } from '../device.ts';
import type { Appender } from './appender.ts';
import type { Range } from './frames.ts';
import type { LogOverlay } from './overlay.ts';
import { executeBelow, type VolumeBelow } from './volume-below.ts';
import { overlaps, type WriteHome } from './write-home.ts';

export interface CancelsOwner {
  readonly failure: ArchipelagoError | null;
  /** A change has ended, and what has waited for its lock may continue. */
  unlocked(): void;
}

export interface CancelsOptions {
  readonly below: VolumeBelow;
  readonly overlay: LogOverlay;
  readonly appender: Appender;
  readonly homes: WriteHome;
}

export type Settle = (error: ArchipelagoError | null) => void;

export class Cancel extends VolumeIo {
  private readonly settle: Settle;

  constructor({ offset, length }: Range, settle: Settle) {
    super();
    this.offset = offset;
    this.length = length;
    this.settle = settle;
  }

  done(error: ArchipelagoError | null): void {
    this.settle(error);
  }
}

export function hasWholeSectors({ offset, length }: Range): boolean {
  return offset % SECTOR_BYTES === 0 && length % SECTOR_BYTES === 0;
}

function sectorsOf({ offset, length }: Range): Range {
  const start = offset - (offset % SECTOR_BYTES);
  return { offset: start, length: Math.ceil((offset + length) / SECTOR_BYTES) * SECTOR_BYTES - start };
}

export class Cancels {
  private readonly owner: CancelsOwner;
  private readonly options: CancelsOptions;
  private readonly locks: Range[] = [];

  constructor(owner: CancelsOwner, options: CancelsOptions) {
    this.owner = owner;
    this.options = options;
  }

  get hasLocks(): boolean {
    return this.locks.length > 0;
  }

  isLocked(range: Range): boolean {
    for (const lock of this.locks) if (overlaps(lock, range)) return true;
    return false;
  }

  /** Makes the log append a frame, with a cancel of nothing. */
  appendFrame(): Promise<ArchipelagoError | null> {
    return this.cancel([{ offset: 0, length: 0 }]);
  }

  /** Executes a change and responds to it. Its range must not be locked. */
  async overwriteRecords(io: VolumeIo): Promise<void> {
    const { below, homes } = this.options;
    const range = sectorsOf(io);
    this.locks.push(range);
    await homes.settled(range);
    const splitError = hasWholeSectors(io) ? null : await this.writeEdgesHome(range);
    const error = this.owner.failure ?? splitError ?? (await executeBelow(below, io));
    const cancelError = await (error === null ? this.cancel([range]) : this.cancelHomeRecords(range));
    this.locks.splice(this.locks.indexOf(range), 1);
    below.respond(io, error ?? cancelError);
    this.owner.unlocked();
  }

  private async writeEdgesHome({ offset, length }: Range): Promise<ArchipelagoError | null> {
    let error = await this.applyReserved();
    for (const edge of new Set([offset, offset + length - SECTOR_BYTES]))
      error ??= await this.options.homes.writeLocked({ offset: edge, length: SECTOR_BYTES });
    return error;
  }

  /** Earlier writes become dirty only when they are applied. */
  private async applyReserved(): Promise<ArchipelagoError | null> {
    return this.options.overlay.reservedPages > 0 ? this.appendFrame() : null;
  }

  /**
   * A failed change may have written a part of its range. Dirty sectors hide that part, but elsewhere reads would
   * return it until a replay undid it.
   */
  private async cancelHomeRecords(range: Range): Promise<ArchipelagoError | null> {
    await this.applyReserved();
    return this.cancel(this.options.overlay.recordedHomeIn(range));
  }

  private async cancel(ranges: readonly Range[]): Promise<ArchipelagoError | null> {
    if (this.owner.failure !== null) return this.owner.failure;
    const append = (range: Range) =>
      new Promise((settle: Settle) => this.options.appender.add(new Cancel(range, settle)));
    return (await Promise.all(ranges.map(append))).at(-1) ?? null;
  }
}
