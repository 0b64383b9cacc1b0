/**
 * Handles of block objects that read through the disk cache, with the rules of invalidation. The rules do not rely on
 * the caller's range locks:
 *
 * - A change drops the chunks that it touches before it starts.
 * - Data enters the cache only after the store has succeeded, and only if no other change has overlapped the operation.
 *   Operations overlap if they touch the same chunk, because a read fetches whole chunks.
 */
import type { ArchipelagoError, Generation } from '../../base/index.ts';
import { CHUNK_BYTES } from '../chunk-table.ts';
import { measureRanges } from '../ranges.ts';
import {
  type BlockObject,
  type ObjectName,
  type ObjectRange,
  SCAN_BYTES,
  type StoreWaiter,
  type WritableBlockObject,
} from '../store.ts';
import { type Policy, readPolicy } from './admission.ts';
import type { HitRequest } from './hits.ts';
import type { Scope } from './scope.ts';
import { isAligned, narrow, releaseWidened, widen } from './widened-read.ts';

export const ALL_CHUNKS = Number.POSITIVE_INFINITY;

/** Data that the store has returned or accepted. The cache keeps only whole chunks. */
export interface Fill {
  readonly name: ObjectName;
  readonly scope: Scope;
  readonly ranges: readonly ObjectRange[];
  readonly policy: Policy;
  readonly isChange: boolean;
  readonly credits: number;
}

/** The part of the cache that handles use. */
export interface ChunkCache {
  read(request: HitRequest): 'hit' | 'pending' | 'miss';
  fill(fill: Fill): void;
  /** Returns the credits that all chunks from `first` to `end`, exclusive, have at least. */
  creditsOf(name: ObjectName, scope: Scope, first: number, end: number): number;
  drop(name: ObjectName, first: number, end: number): void;
  count(isHit: boolean): void;
  release(object: OpenObject): void;
}

/** The state that all handles of one object share, whatever their scope. */
export class OpenObject implements ObjectName {
  readonly generation: Generation;
  readonly index: number;
  readonly cache: ChunkCache;
  handles = 0;
  private readonly operations: Operation[] = [];

  constructor(cache: ChunkCache, { generation, index }: ObjectName) {
    this.cache = cache;
    this.generation = generation;
    this.index = index;
  }

  begin(operation: Operation): void {
    for (const other of this.operations) {
      if (other.first >= operation.end || operation.first >= other.end) continue;
      if (operation.isChange) other.policy = 'never';
      if (other.isChange) operation.policy = 'never';
    }
    if (operation.isChange) this.cache.drop(this, operation.first, operation.end);
    this.operations.push(operation);
  }

  end(operation: Operation): void {
    const last = this.operations.pop()!;
    if (last !== operation) this.operations[this.operations.indexOf(operation)] = last;
  }

  /** Keeps the data of the operations in flight out of the cache. */
  cancelFills(): void {
    for (const operation of this.operations) operation.policy = 'never';
  }
}

/** A read or a change in flight, on the chunks from `first` to `end`, exclusive. */
class Operation implements StoreWaiter, Fill {
  readonly name: OpenObject;
  readonly scope: Scope;
  /** The data that may enter the cache. */
  ranges: readonly ObjectRange[];
  readonly first: number;
  readonly end: number;
  readonly isChange: boolean = true;
  policy: Policy;
  credits = 0;
  protected readonly waiter: StoreWaiter;

  constructor(handle: Handle, ranges: readonly ObjectRange[], extent: Extent, policy: Policy, waiter: StoreWaiter) {
    this.name = handle.object;
    this.scope = handle.scope;
    this.ranges = ranges;
    this.first = Math.floor(extent.start / CHUNK_BYTES);
    this.end = Math.ceil(extent.end / CHUNK_BYTES);
    this.policy = policy;
    this.waiter = waiter;
  }

  /** Takes and returns the result of the store call. */
  started(isDone: boolean): boolean {
    if (isDone) this.finish(null);
    return isDone;
  }

  storeDone(error: ArchipelagoError | null): void {
    this.finish(error);
    this.waiter.storeDone(error);
  }

  protected finish(error: ArchipelagoError | null): void {
    this.name.end(this);
    if (error === null && this.policy !== 'never') this.name.cache.fill(this);
  }
}

class Read extends Operation implements HitRequest {
  override readonly isChange = false;
  override credits = 1;
  whenStoreRead: (() => void) | null = null;
  private readonly stored: BlockObject;
  /** The caller's ranges, while `ranges` has the whole chunks around them. */
  private requested: readonly ObjectRange[] | null = null;

  constructor(handle: Handle, ranges: readonly ObjectRange[], policy: Policy, waiter: StoreWaiter) {
    super(handle, ranges, extentOf(ranges), policy, waiter);
    this.stored = handle.stored;
  }

  start(): boolean {
    this.name.begin(this);
    const outcome = this.name.cache.read(this);
    if (outcome === 'miss') return this.readStore();
    if (outcome === 'hit') this.finishHit();
    else this.scope.pendingHits++;
    return outcome === 'hit';
  }

  cacheDone(outcome: 'hit' | 'late' | 'damaged'): void {
    if (outcome === 'damaged') this.name.cache.drop(this.name, this.first, this.end);
    if (outcome === 'hit') this.finishHit();
    if (outcome === 'hit' || this.readStore()) this.waiter.storeDone(null);
    this.scope.hitEnded();
  }

  protected override finish(error: ArchipelagoError | null): void {
    this.whenStoreRead?.();
    super.finish(error);
    if (this.requested === null) return;
    if (error === null) narrow(this.ranges, this.requested);
    releaseWidened(this.ranges);
  }

  private finishHit(): void {
    this.name.cache.count(true);
    this.name.end(this);
  }

  private readStore(): boolean {
    if (this.policy !== 'never' && !this.ranges.every(isAligned)) {
      this.requested = this.ranges;
      this.ranges = widen(this.ranges);
    }
    const { stored, ranges } = this;
    const { offset, bytes } = ranges[0]!;
    this.name.cache.count(false);
    return this.started(ranges.length === 1 ? stored.read(offset, bytes, this) : stored.readRanges(ranges, this));
  }
}

/** A range of an object in bytes. */
interface Extent {
  readonly start: number;
  readonly end: number;
}

const WHOLE_OBJECT: Extent = { start: 0, end: ALL_CHUNKS };

function extentOf(ranges: readonly ObjectRange[]): Extent {
  const last = ranges.at(-1)!;
  return { start: ranges[0]!.offset, end: last.offset + last.bytes.byteLength };
}

interface Handle {
  readonly object: OpenObject;
  readonly scope: Scope;
  readonly stored: BlockObject;
}

export class DiskCachedObject<Stored extends BlockObject = BlockObject> implements BlockObject, Handle {
  readonly generation: Generation;
  readonly index: number;
  readonly object: OpenObject;
  readonly scope: Scope;
  readonly stored: Stored;
  private readonly isGuest: boolean;
  /** The end and the size of the run of adjacent operations that the latest one belongs to. */
  private runEnd = -1;
  private runBytes = 0;

  /** @param isGuest false if the reads serve a snapshot. */
  constructor(object: OpenObject, scope: Scope, stored: Stored, isGuest: boolean) {
    this.generation = stored.generation;
    this.index = stored.index;
    this.object = object;
    this.scope = scope;
    this.stored = stored;
    this.isGuest = isGuest;
  }

  release(): void {
    this.stored.release();
    this.object.cache.release(this.object);
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    // An empty read checks that the object exists, which requires the store.
    if (into.byteLength === 0) return this.stored.read(offset, into, waiter);
    return this.readRanges([{ offset, bytes: into }], waiter);
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return new Read(this, ranges, readPolicy(this.isGuest, this.isScan(ranges, waiter)), waiter).start();
  }

  /** Without a hint, an operation counts together with those that it continues. */
  protected isScan(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    const { start, end } = extentOf(ranges);
    this.runBytes = (start === this.runEnd ? this.runBytes : 0) + measureRanges(ranges);
    this.runEnd = end;
    return waiter.isScan === true || this.runBytes >= SCAN_BYTES;
  }
}

export class DiskCachedWritableObject extends DiskCachedObject<WritableBlockObject> implements WritableBlockObject {
  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const change = this.begin(WHOLE_OBJECT, data.byteLength > 0 ? [{ offset, bytes: data }] : [], waiter);
    return change.started(this.stored.create(offset, data, change));
  }

  createRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    const change = this.begin(WHOLE_OBJECT, ranges, waiter);
    return change.started(this.stored.createRanges(ranges, change));
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const extent = { start: offset, end: offset + data.byteLength };
    const change = this.begin(extent, data.byteLength > 0 ? [{ offset, bytes: data }] : [], waiter);
    return change.started(this.stored.write(offset, data, change));
  }

  zero(offset: number, length: number, waiter: StoreWaiter): boolean {
    const change = this.begin({ start: offset, end: offset + length }, [], waiter);
    return change.started(this.stored.zero(offset, length, change));
  }

  remove(waiter: StoreWaiter): boolean {
    const change = this.begin(WHOLE_OBJECT, [], waiter);
    return change.started(this.stored.remove(change));
  }

  /** A previous owner's write may land until the fence has completed. */
  fence(waiter: StoreWaiter): boolean {
    const change = this.begin(WHOLE_OBJECT, [], waiter);
    return change.started(this.stored.fence(change));
  }

  private begin(extent: Extent, ranges: readonly ObjectRange[], waiter: StoreWaiter): Operation {
    const policy = ranges.length === 0 || this.isScan(ranges, waiter) ? 'never' : 'always';
    const change = new Operation(this, ranges, extent, policy, waiter);
    // New data in a place that is read will probably be read too. Each write uses up a credit, in case it is not.
    if (policy !== 'never')
      change.credits = Math.max(0, this.object.cache.creditsOf(this, this.scope, change.first, change.end) - 1);
    this.object.begin(change);
    return change;
  }
}
