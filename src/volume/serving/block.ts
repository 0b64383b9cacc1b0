/**
 * The state of a block that an open volume uses: its map entry, handles to its block objects, and its operations in
 * flight. Overlapping operations run in submission order if at least one of them changes data.
 */
import { ArchipelagoError, assert } from '../../base/index.ts';
import type { BlockObject, WritableBlockObject } from '../../blocker/index.ts';
import type { PartialEntry } from '../../mapper/index.ts';
import { IO_READ, type VolumeIo } from '../device.ts';
import { IoQueue } from '../io-queue.ts';
import type { GrowingObject } from './growing-object.ts';
import type { BlockMerge } from './merge.ts';
import type { Presence } from './partial-blocks.ts';

/** An operation in flight on one block, and the range that it locks. */
export interface BlockTask {
  readonly startBytes: number;
  readonly endBytes: number;
  readonly changes: boolean;
}

export class Block {
  readonly index: number;
  /** Set if the block's own object holds only some sub-blocks. */
  partial: PartialEntry | null = null;
  /** The block's own object; null while the entry is absent. */
  object: BlockObject | null = null;
  base: BlockObject | null = null;
  /** Equals `object` if its generation is live, which allows writes in place. */
  writable: WritableBlockObject | null = null;
  /** The sub-blocks that this process has zeroed. Once all are zeroed, the block is dropped. */
  zeroed: Presence | null = null;
  /** The progress of a merge. Discarded when a change fails, because that change may have overwritten copied data. */
  merge: BlockMerge | null = null;
  /** Set while a copy-on-write is in flight. */
  growing: GrowingObject | null = null;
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

  constructor(index: number) {
    this.index = index;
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

  releaseObjects(): void {
    this.object?.release();
    this.base?.release();
    this.object = null;
    this.base = null;
    this.writable = null;
  }
}
