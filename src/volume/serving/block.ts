/**
 * The state of a block that an open volume uses: its map entry, handles to its block objects, and its operations in
 * flight. Overlapping operations run in submission order if at least one of them changes data.
 */
import { ArchipelagoError, assert } from '../../base/index.ts';
import type { BlockObject, WritableBlockObject } from '../../blocker/index.ts';
import { type BlockEntry, extentEnd, plainEntry, sameObject, sourceAt } from '../../mapper/index.ts';
import { IO_READ, type VolumeIo } from '../device.ts';
import { IoQueue } from '../io-queue.ts';
import type { WriteStream } from './copy-ahead.ts';
import type { GrowingObject } from './growing-object.ts';
import { type KnownDamage, NO_KNOWN_DAMAGE } from './known-damage.ts';
import type { BlockMerge } from './merge.ts';
import type { SubBlockSet } from './zeroed-sub-blocks.ts';

const NO_SOURCES: readonly BlockObject[] = [];

/** An operation in flight on one block, and the range that it locks. */
export interface BlockTask {
  readonly startBytes: number;
  readonly endBytes: number;
  readonly changes: boolean;
}

export class Block {
  readonly index: number;
  readonly damage: KnownDamage;
  /** The entry, if it has several sources. */
  partial: BlockEntry | null = null;
  /** A handle for each source of the entry. */
  sources = NO_SOURCES;
  /** The block's own object, which is its first source; null while the entry is absent. */
  object: BlockObject | null = null;
  /** Equals `object` if its generation is live, which allows writes in place. */
  writable: WritableBlockObject | null = null;
  /** The sub-blocks that this process has zeroed. Once all are zeroed, the block is dropped. */
  zeroed: SubBlockSet | null = null;
  /** The progress of a merge. Discarded when a change fails, because that change may have overwritten copied data. */
  merge: BlockMerge | null = null;
  /** Set while a copy-on-write is in flight. */
  growing: GrowingObject | null = null;
  stream: WriteStream | null = null;
  /** The block's share of the `BlockBudget`. */
  weight = 1;
  /** The error that prevented fencing. The block is then evicted. */
  fenceError: ArchipelagoError | null = null;
  /** The entry is being loaded or replaced, or the block object is being fenced. All other I/O waits. */
  exclusive = false;
  /** Queued I/O is being started. */
  running = false;
  /** Reference bit: a block that was not used since the last eviction pass is evicted. */
  used = true;
  private readonly tasks: BlockTask[] = [];
  /** I/O that waits for earlier I/O. */
  readonly queue = new IoQueue();

  constructor(index: number, damage = NO_KNOWN_DAMAGE) {
    this.index = index;
    this.damage = damage;
  }

  /** The map entry, which must not be absent. */
  get entry(): BlockEntry {
    assert(this.object !== null, 'a block with an entry has an object');
    return this.partial ?? plainEntry(this.object);
  }

  /** True if some of the block's data cannot be overwritten in place. */
  get isShared(): boolean {
    return this.partial !== null || this.object !== this.writable;
  }

  /** Returns the object that holds the whole range, or null if none does. */
  sourceOf(start: number, length: number, unitBytes: number): BlockObject | null {
    const { partial } = this;
    if (partial === null) return this.object;
    const unit = Math.floor(start / unitBytes);
    const end = start + length;
    if (end > (unit + 1) * unitBytes && end > extentEnd(partial, unit) * unitBytes) return null;
    return this.sources[sourceAt(partial, unit)]!;
  }

  /** Returns true if the whole range can be overwritten in place. */
  owns(start: number, length: number, unitBytes: number): boolean {
    return this.writable !== null && this.sourceOf(start, length, unitBytes) === this.writable;
  }

  /** Takes over the handles of the entry's sources. `writable` is the first of them, or null. */
  open(entry: BlockEntry, sources: readonly BlockObject[], writable: WritableBlockObject | null): void {
    this.partial = sources.length > 1 ? entry : null;
    this.sources = sources;
    this.object = sources[0]!;
    this.writable = writable;
  }

  /**
   * Applies a recorded change, and releases the sources that it has dropped. No read uses them, because changes have
   * locked all of their units.
   */
  update(entry: BlockEntry, own: WritableBlockObject): void {
    const bases = this.sources.filter((handle) => entry.sources.some((base, at) => at > 0 && sameObject(base, handle)));
    assert(bases.length === entry.sources.length - 1, 'a change adds no base');
    for (const handle of this.sources) if (handle !== own && !bases.includes(handle)) handle.release();
    this.open(entry, [own, ...bases], own);
  }

  /** Translates a store error for the client. A missing block object that the map references is damage, never zeros. */
  describe(error: ArchipelagoError | null): ArchipelagoError | null {
    if (error?.code !== 'not-found') return error;
    return new ArchipelagoError(
      'corrupt',
      `block ${this.index}: the map refers to a block object that is missing: ${error.message}`,
      { cause: error },
    );
  }

  get idle(): boolean {
    return !this.exclusive && this.tasks.length === 0 && this.queue.empty;
  }

  /** Returns true if `io`, at offset `start` in the block, must wait for earlier I/O. */
  mustWait(io: VolumeIo, start: number): boolean {
    if (this.exclusive || !this.queue.empty) return true;
    return this.conflicts(start, start + io.length, io.kind !== IO_READ);
  }

  /** Returns true if an operation in flight overlaps the range and at least one of the two changes data. */
  conflicts(start: number, end: number, changes: boolean): boolean {
    for (const task of this.tasks) {
      if ((changes || task.changes) && task.startBytes < end && start < task.endBytes) return true;
    }
    return false;
  }

  /** True if a change of the block's objects may be in flight. */
  get isChanging(): boolean {
    return this.exclusive || this.tasks.some(({ changes }) => changes);
  }

  /** True if no operation is in flight, so the entry may be replaced. */
  get quiet(): boolean {
    return !this.exclusive && this.tasks.length === 0;
  }

  begin(task: BlockTask): void {
    this.tasks.push(task);
  }

  end(task: BlockTask): void {
    const at = this.tasks.indexOf(task);
    assert(at >= 0, 'an operation that ends was started');
    const last = this.tasks.pop() as BlockTask;
    if (last !== task) this.tasks[at] = last;
  }

  /** Leaves the block absent. */
  releaseObjects(): void {
    for (const handle of this.sources) handle.release();
    this.sources = NO_SOURCES;
    this.partial = null;
    this.object = null;
    this.writable = null;
    this.zeroed = null;
    this.merge = null;
  }
}
