/**
 * Opens the block objects that an owner no longer writes in place.
 *
 * A handle from `BlockStore.immutableObject` shares cached data or a descriptor with the whole process, beyond this
 * ownership, and nothing invalidates them. A snapshot point closes generations in memory first, and a successor that
 * does not find it in the log fences and overwrites their objects. An object is therefore shared only once a stored
 * header closes its generation (`closedBelow`), and the lease was valid after that. The lease rules out a successor
 * whose takeover overlapped this owner's, and which may have copied an earlier state of the log.
 */
import type { Generation } from '../../base/index.ts';
import type { BlockObject, BlockStore, ObjectRange, StoreWaiter } from '../../blocker/index.ts';
import type { OpenMap } from '../../mapper/index.ts';

export class ClosedObjects {
  private readonly blockStore: BlockStore;
  private readonly map: OpenMap;
  private readonly isOwner: () => boolean;
  /** No owner will ever change an object of a lower generation. */
  private immutableBelow = 0;

  /** `isOwner` returns true only if no successor can have started its takeover. */
  constructor(blockStore: BlockStore, map: OpenMap, isOwner: () => boolean) {
    this.blockStore = blockStore;
    this.map = map;
    this.isOwner = isOwner;
    // A clone keeps sharing its image if the lease expires before the first read.
    this.confirm();
  }

  open(generation: Generation, index: number): BlockObject {
    return this.openShared(generation, index) ?? new UnconfirmedObject(this, this.map.store.object(generation, index));
  }

  /** Returns null while another owner may still change the object. */
  openShared(generation: Generation, index: number): BlockObject | null {
    if (!this.isImmutable(generation)) return null;
    return this.blockStore.immutableObject(generation, index, this.map.store.volume);
  }

  isImmutable(generation: Generation): boolean {
    if (generation >= this.immutableBelow) this.confirm();
    return generation < this.immutableBelow;
  }

  /** Shares the generations that have become immutable. */
  confirm(): void {
    const { closedBelow, store } = this.map;
    if (closedBelow <= this.immutableBelow || !this.isOwner()) return;
    this.immutableBelow = closedBelow;
    store.shareBelow?.(closedBelow);
  }
}

/** Reads through the owner's handle, which ends with the ownership, until the object may be shared. */
class UnconfirmedObject implements BlockObject {
  readonly generation: Generation;
  readonly index: number;
  private readonly objects: ClosedObjects;
  /** Kept until `release`, because it may have reads in flight. */
  private readonly own: BlockObject;
  private shared: BlockObject | null = null;

  constructor(objects: ClosedObjects, own: BlockObject) {
    this.generation = own.generation;
    this.index = own.index;
    this.objects = objects;
    this.own = own;
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    return this.chooseHandle().read(offset, into, waiter);
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return this.chooseHandle().readRanges(ranges, waiter);
  }

  private chooseHandle(): BlockObject {
    this.shared ??= this.objects.openShared(this.generation, this.index);
    return this.shared ?? this.own;
  }

  release(): void {
    this.own.release();
    this.shared?.release();
  }
}
