/** Handles of block objects that follow an object into whichever pool has it. */
import { ArchipelagoError, assert, DEFAULT_CLASS, type Generation } from '../../base/index.ts';
import type { ClassOf, ObjectName, ObjectRange, StoreWaiter, WritableBlockObject } from '../store.ts';
import { type ClassPlacement, isMiss } from './placement.ts';
import type { Pool } from './pool.ts';

/** Returns the driver's handle in an open pool. It must hold no resources. */
type HandleIn<Of extends Pool> = (pool: Of, name: ObjectName) => WritableBlockObject;
type Start = (object: WritableBlockObject, waiter: StoreWaiter) => boolean;

/** The handles of one owner or reader. */
export class PlacedObjects<Of extends Pool> {
  readonly placement: ClassPlacement<Of>;
  readonly handleIn: HandleIn<Of>;
  /** Null for a reader that serves no volume. */
  readonly classOf: ClassOf | null;
  /** The pool of the generation that last created an object. */
  private naming: { readonly generation: Generation; readonly opening: Promise<Of>; pool: Of | null } | null = null;

  constructor(placement: ClassPlacement<Of>, classOf: ClassOf | null, handleIn: HandleIn<Of>) {
    this.placement = placement;
    this.classOf = classOf;
    this.handleIn = handleIn;
  }

  object(generation: Generation, index: number): WritableBlockObject {
    return new PlacedObject(this, generation, index);
  }

  /** Returns the pool in which a generation creates its objects. Hints never decide that. */
  creationPool(generation: Generation): Of | Promise<Of> {
    if (this.naming?.generation === generation) return this.naming.pool ?? this.naming.opening;
    assert(this.classOf !== null, 'only an owner creates an object');
    const className = this.classOf(generation);
    const { defaultPool } = this.placement;
    if (className === DEFAULT_CLASS && defaultPool.isOpen) return defaultPool;
    const naming = { generation, opening: this.placement.poolForNew(className), pool: null as Of | null };
    this.naming = naming;
    naming.opening.then(
      (pool) => (naming.pool = pool),
      () => (this.naming = null),
    );
    return naming.opening;
  }
}

class PlacedObject<Of extends Pool> implements WritableBlockObject {
  readonly generation: Generation;
  readonly index: number;
  private readonly objects: PlacedObjects<Of>;
  /** The pool of the last operation, and the revision of the list at that time. */
  private place: { readonly pool: Of; readonly handle: WritableBlockObject; revision: number } | null = null;

  constructor(objects: PlacedObjects<Of>, generation: Generation, index: number) {
    this.objects = objects;
    this.generation = generation;
    this.index = index;
  }

  release(): void {
    this.place = null;
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    return this.follow((object, done) => object.read(offset, into, done), waiter);
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return this.follow((object, done) => object.readRanges(ranges, done), waiter);
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    return this.follow((object, done) => object.write(offset, data, done), waiter);
  }

  zero(offset: number, length: number, waiter: StoreWaiter): boolean {
    return this.follow((object, done) => object.zero(offset, length, done), waiter);
  }

  fence(waiter: StoreWaiter): boolean {
    return this.follow((object, done) => object.fence(done), waiter);
  }

  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    return this.createWith((object, done) => object.create(offset, data, done), waiter);
  }

  createRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return this.createWith((object, done) => object.createRanges(ranges, done), waiter);
  }

  /** A wrong guess leaves the object to GC. Its name is not used again, because a generation creates in one pool. */
  remove(waiter: StoreWaiter): boolean {
    return this.follow((object, done) => object.remove(done), {
      storeDone: (error) => waiter.storeDone(error?.code === 'not-found' ? null : error),
    });
  }

  private createWith(start: Start, waiter: StoreWaiter): boolean {
    const pool = this.objects.creationPool(this.generation);
    if (!(pool instanceof Promise)) return start(this.handleIn(pool), waiter);
    return later(pool, waiter, (opened) => start(this.handleIn(opened), waiter));
  }

  private follow(start: Start, waiter: StoreWaiter): boolean {
    const { placement, classOf } = this.objects;
    const { place } = this;
    if (place?.revision === placement.list.revision && place.pool.isOpen) return this.tryIn(place.pool, start, waiter);
    const className = classOf?.(this.generation) ?? null;
    const pool = placement.guess(this.generation, className);
    if (pool?.isOpen) return this.tryIn(pool, start, waiter);
    return later(placement.locate(this, className), waiter, (found) => this.tryIn(found, start, waiter));
  }

  private tryIn(pool: Of, start: Start, waiter: StoreWaiter): boolean {
    return start(this.handleIn(pool), {
      isScan: waiter.isScan,
      storeDone: (error) => {
        if (error === null || !isMiss(error)) waiter.storeDone(error);
        else later(this.search(error), waiter, (found) => this.tryIn(found, start, waiter));
      },
    });
  }

  private async search(miss: ArchipelagoError): Promise<Of> {
    const { placement } = this.objects;
    if (!placement.hasClasses) await placement.refresh();
    if (!placement.hasClasses) throw miss;
    return (await placement.find(this)).pool;
  }

  /** A handle stays while its pool does, because it orders the changes in flight. */
  private handleIn(pool: Of): WritableBlockObject {
    const { revision } = this.objects.placement.list;
    if (this.place?.pool !== pool) this.place = { pool, handle: this.objects.handleIn(pool, this), revision };
    this.place.revision = revision;
    return this.place.handle;
  }
}

/** Starts an operation once its pool is known. */
function later<Of>(pool: Promise<Of>, waiter: StoreWaiter, start: (pool: Of) => boolean): false {
  void pool.then(
    (found) => start(found) && waiter.storeDone(null),
    (error: unknown) => waiter.storeDone(ArchipelagoError.from(error, 'searching the pools')),
  );
  return false;
}
