/**
 * The `VolumeStore` of the RADOS driver. Every acknowledged operation is durable on all OSDs that store the object.
 *
 * In a full cluster Ceph refuses operations that need more space, unless they are flagged to run anyway. Headers,
 * segment lists, pages and journal records that add no data have that flag: they result from data that was already
 * admitted, or they free space. New data does not have it.
 */
import { type ArchipelagoError, assert, type Epoch, type Generation, type VolumeId } from '../../base/index.ts';
import { PlacedObjects } from '../classes/placed-object.ts';
import type { ClassPlacement } from '../classes/placement.ts';
import type { OwnerCache } from '../disk-cache/cache.ts';
import { refuse, storeClosed, volumeText } from '../errors.ts';
import type {
  ClassOf,
  ObjectName,
  SlotStore,
  StoreWaiter,
  UnsyncedWatch,
  VolumeStore,
  WritableBlockObject,
} from '../store.ts';
import {
  CREATE_EXCLUSIVE,
  CUT,
  EVEN_WHEN_FULL,
  GUARD,
  HEADER,
  JOURNAL,
  PAGE,
  REMOVE,
  SET_SEGMENTS,
  STAMP,
  WRITE,
  WRITE_FULL,
} from './binding.ts';
import type { ClassPool } from './class-pool.ts';
import type { OperationTarget, RadosClient, RadosOperation } from './client.ts';
import { EXISTS, MISSING, radosError, STALE, staleEpoch } from './errors.ts';
import { RadosObject } from './objects.ts';
import { RadosSlots, type SlotsHost } from './slots.ts';
import { encodeList, isUnsealed, removeObject, SLOTS_MARK, type StoredLog } from './volume-log.ts';

/** No volume is large enough to have a block or a page with this number. */
const UNUSED_NUMBER = 2 ** 42 - 1;
const FUTURE_GENERATION = Number.MAX_SAFE_INTEGER as Generation;

/** How an owner reaches its block objects. */
export interface OwnerObjects {
  readonly placement: ClassPlacement<ClassPool>;
  readonly classOf: ClassOf;
  readonly cache: OwnerCache | null;
}

export class RadosVolumeStore implements VolumeStore, OperationTarget, SlotsHost {
  readonly isExact = true;
  readonly hasCheapFence = true;
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly slots: SlotStore;
  readonly classOf: ClassOf;
  /** Set once this owner must stop. Every later call fails with it. */
  failure: ArchipelagoError | null = null;
  private readonly client: RadosClient;
  private readonly objects: PlacedObjects<ClassPool>;
  private readonly cache: OwnerCache | null;
  /** The segment list, ascending. */
  private listed: readonly number[];
  /** The most recently started update of the segment list. */
  private listing: Promise<void> = Promise.resolve();
  /** The segments whose objects are known to exist, with their lengths. Null while the length is unknown. */
  private readonly lengths: Map<number, number | null>;
  /** The block indexes whose changes run even in a full pool. */
  readonly forced = new Set<number>();
  private inFlight = 0;
  private whenIdle: (() => void) | null = null;
  private closing: Promise<void> | null = null;
  private readonly ended: (store: RadosVolumeStore) => void;

  constructor(
    client: RadosClient,
    volume: VolumeId,
    epoch: Epoch,
    log: StoredLog,
    { placement, classOf, cache }: OwnerObjects,
    ended: (store: RadosVolumeStore) => void,
  ) {
    this.client = client;
    this.classOf = classOf;
    this.objects = new PlacedObjects(placement, classOf, ({ kind }, name) => new RadosObject(client, this, kind, name));
    this.cache = cache;
    this.volume = volume;
    this.epoch = epoch;
    this.listed = [...log.listed];
    this.lengths = new Map(log.segments.map(({ number, bytes }) => [number, bytes.byteLength]));
    this.ended = ended;
    this.slots = new RadosSlots(client, this);
  }

  get hasSlotsMark(): boolean {
    return this.listed.includes(SLOTS_MARK);
  }

  addSlotsMark(): Promise<void> {
    return this.addToList(SLOTS_MARK);
  }

  object(generation: Generation, index: number): WritableBlockObject {
    const stored = this.objects.object(generation, index);
    return this.cache?.object(stored) ?? stored;
  }

  forceChanges(index: number, work: () => Promise<void>): Promise<void> {
    this.forced.add(index);
    return work().finally(() => this.forced.delete(index));
  }

  shareBelow(generation: number): void {
    this.cache?.shareBelow(generation);
  }

  appendJournal(
    segment: number,
    position: number,
    bytes: Uint8Array,
    waiter: StoreWaiter,
    evenWhenFull = false,
  ): boolean {
    if (this.failure !== null) return refuse(waiter, this.failure);
    if (this.lengths.get(segment) !== position) {
      this.prepareSegment(segment, position).then(
        () => this.append(segment, position, bytes, waiter, evenWhenFull),
        (error: unknown) => waiter.storeDone(error as ArchipelagoError),
      );
      return false;
    }
    this.append(segment, position, bytes, waiter, evenWhenFull);
    return false;
  }

  private append(
    segment: number,
    position: number,
    bytes: Uint8Array,
    waiter: StoreWaiter,
    evenWhenFull: boolean,
  ): void {
    this.operationStarted();
    this.lengths.set(segment, null);
    const operation = this.client.take(this);
    operation.waiter = waiter;
    operation.volume = this.volume;
    operation.kind = JOURNAL;
    operation.first = this.volume;
    operation.second = segment;
    operation.steps = GUARD | WRITE | (evenWhenFull ? EVEN_WHEN_FULL : 0);
    operation.epoch = this.epoch;
    operation.offset = position;
    operation.bytes = bytes;
    this.client.submit(operation);
  }

  /** Handles the completion of an append. */
  completed(operation: RadosOperation, result: number): void {
    const waiter = operation.waiter as StoreWaiter;
    if (result >= 0) this.lengths.set(operation.second, operation.offset + operation.sizeBytes);
    this.operationEnded();
    waiter.storeDone(result < 0 ? this.errorOf(result, 'appending to the journal') : null);
  }

  /** Makes the segment exist and end at `position`. A truncation must not share an operation with the append. */
  private prepareSegment(segment: number, position: number): Promise<void> {
    return this.during(async () => {
      if (!this.lengths.has(segment)) await this.createSegment(segment);
      if (this.lengths.get(segment) === position) return;
      const result = await this.send(JOURNAL, segment, GUARD | CUT, null, position);
      if (result < 0) throw this.errorOf(result, 'truncating the journal');
    });
  }

  /** Adds the segment to the list first, then creates its object. */
  private async createSegment(segment: number): Promise<void> {
    await this.addToList(segment);
    const result = await this.send(JOURNAL, segment, CREATE_EXCLUSIVE | STAMP, null);
    if (result < 0 && result !== EXISTS) throw this.errorOf(result, 'creating a journal segment');
    this.lengths.set(segment, result === EXISTS ? null : 0);
  }

  private addToList(entry: number): Promise<void> {
    return this.changeList((listed) => (listed.includes(entry) ? listed : [...listed, entry].sort((a, b) => a - b)));
  }

  /**
   * Updates are serialized. A segment can be created while others are dropped, and an update computed from the older
   * list would remove the new segment again. The next owner would then skip that segment and lose acknowledged writes.
   */
  private changeList(change: (listed: readonly number[]) => readonly number[]): Promise<void> {
    const next = async (): Promise<void> => {
      const segments = change(this.listed);
      if (segments === this.listed) return;
      await this.mutate(HEADER, 0, GUARD | SET_SEGMENTS, encodeList(segments), 'listing the journal segments');
      this.listed = segments;
    };
    this.listing = this.listing.then(next, next);
    return this.listing;
  }

  dropSegments(segment: number): Promise<void> {
    return this.during(async () => {
      const gone = this.listed.filter((number) => number < segment && number !== SLOTS_MARK);
      if (gone.length === 0) return;
      await Promise.all(
        gone.map((number) => this.mutate(JOURNAL, number, GUARD | REMOVE, null, 'removing a journal segment', MISSING)),
      );
      await this.changeList((listed) => listed.filter((number) => !gone.includes(number)));
      for (const number of gone) this.lengths.delete(number);
    });
  }

  async writeHeader(bytes: Uint8Array, after?: Promise<void>): Promise<void> {
    await after;
    return this.during(() => this.mutate(HEADER, 0, GUARD | WRITE_FULL, bytes, 'writing the header'));
  }

  writePage(generation: Generation, sequence: number, bytes: Uint8Array): Promise<void> {
    return this.during(async () => {
      const result = await this.client.run((operation) => {
        operation.volume = this.volume;
        operation.kind = PAGE;
        operation.first = generation;
        operation.second = sequence;
        operation.steps = WRITE_FULL | EVEN_WHEN_FULL;
        operation.bytes = bytes;
      });
      if (result < 0) throw radosError(result, `writing page ${generation}/${sequence}`);
    });
  }

  /** Only a write that needs space reveals a full pool. If this process dies, GC removes the leftover probe object. */
  expectFreeSpace(generation: Generation): Promise<void> {
    return this.during(async () => {
      const pool = await this.objects.placement.poolForNew(this.classOf(FUTURE_GENERATION));
      for (const kind of [pool.kind, PAGE]) {
        const created = await this.client.run((operation) => {
          operation.volume = this.volume;
          operation.kind = kind;
          operation.first = generation;
          operation.second = UNUSED_NUMBER;
          operation.steps = WRITE_FULL;
          operation.bytes = new Uint8Array(1);
        });
        if (created < 0) throw radosError(created, `new data in ${kind === PAGE ? 'the maps pool' : pool.description}`);
        await removeObject(this.client, kind, generation, UNUSED_NUMBER, this.volume);
      }
    });
  }

  /** Acknowledged operations are already durable. */
  async sync(): Promise<void> {
    if (this.failure !== null) throw this.failure;
  }

  syncJournal(): Promise<void> {
    return this.sync();
  }

  async isUnsealed(): Promise<boolean> {
    if (this.failure !== null) return false;
    this.operationStarted();
    return isUnsealed(this.client, this.volume, this.epoch).finally(() => this.operationEnded());
  }

  unsynced(): ObjectName[] {
    return [];
  }

  watchUnsynced(): UnsyncedWatch {
    return { take: () => [], close: () => undefined };
  }

  adoptUnsynced(): void {
    // This driver never has unsynced objects.
  }

  close(): Promise<void> {
    this.closing ??= this.closeOnce();
    return this.closing;
  }

  private async closeOnce(): Promise<void> {
    this.failure ??= storeClosed(`the store of ${volumeText(this.volume)}`);
    if (this.cache !== null) await this.cache.close();
    if (this.inFlight > 0) await new Promise<void>((resolve) => (this.whenIdle = resolve));
    this.ended(this);
  }

  operationStarted(): void {
    this.inFlight++;
  }

  operationEnded(): void {
    this.inFlight--;
    assert(this.inFlight >= 0, 'a completed operation was started');
    if (this.inFlight === 0) this.whenIdle?.();
  }

  async during<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.failure !== null) throw this.failure;
    this.operationStarted();
    try {
      return await work();
    } finally {
      this.operationEnded();
    }
  }

  /** `tolerated` is an error result which means that the desired state already holds. */
  private async mutate(
    kind: number,
    segment: number,
    steps: number,
    bytes: Uint8Array | null,
    what: string,
    tolerated = 0,
  ): Promise<void> {
    const result = await this.send(kind, segment, steps, bytes);
    if (result < 0 && result !== tolerated) throw this.errorOf(result, what);
  }

  private send(kind: number, segment: number, steps: number, bytes: Uint8Array | null, offset = 0): Promise<number> {
    return this.client.run((operation) => {
      operation.volume = this.volume;
      operation.kind = kind;
      operation.first = this.volume;
      operation.second = segment;
      operation.steps = steps | EVEN_WHEN_FULL;
      operation.epoch = this.epoch;
      operation.offset = offset;
      operation.bytes = bytes;
    });
  }

  errorOf(result: number, what: string): ArchipelagoError {
    // A missing log was removed together with its volume.
    if (result === STALE || result === MISSING) return staleEpoch(this.volume, this.epoch);
    return radosError(result, `${volumeText(this.volume)}: ${what}`);
  }
}
