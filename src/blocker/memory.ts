/**
 * The memory driver, for tests, benchmarks and the simulator within one process. It fences as the RADOS driver does:
 * each object carries the epoch of the last owner that created or fenced it, and a mutation under a lower epoch is
 * refused. This allows simulating a paused owner.
 */
import {
  type ArchipelagoError,
  assert,
  type Clock,
  DEFAULT_CLASS,
  EMPTY,
  type Epoch,
  type Generation,
  type VolumeId,
} from '../base/index.ts';
import { batches } from './batches.ts';
import type { ClassList } from './classes/class-list.ts';
import { PlacedObjects } from './classes/placed-object.ts';
import { poolLost, unlessLost } from './classes/pool.ts';
import { restoreCopies } from './classes/restore.ts';
import { objectExists, objectMissing, pageMissing, refuse, storeClosed, superseded } from './errors.ts';
import { backupPartsInMemory } from './memory-backup-parts.ts';
import { MemoryClasses, type MemoryClassPool } from './memory-classes.ts';
import { type ByGeneration, MemoryPool, NO_OWNER, removeName, type StoredObject } from './memory-pool.ts';
import { type LogWithSlots, MemorySlots, readSlots } from './memory-slots.ts';
import { createThenWrite, readEachRange } from './ranges.ts';
import type {
  BlockObject,
  ClassOf,
  CollectedKind,
  JournalSegment,
  NodeStore,
  ObjectName,
  ObjectRange,
  RemovalResult,
  SlotStore,
  StoreStatus,
  StoreWaiter,
  Takeover,
  UnsyncedWatch,
  VolumeLog,
  VolumeStore,
  WritableBlockObject,
} from './store.ts';

export interface MemoryStoreOptions {
  /**
   * If set, no operation completes synchronously: each one takes effect and completes when its `run` is called. The
   * simulator chooses the time and the order, possibly after the epoch was superseded. `run` must not be called from
   * within `defer`. `pool` names the pool of an operation on block objects.
   */
  readonly defer?: Defer;
  /** Gives the store storage classes. A pool exists from the first use of its name; the default one is `blocks`. */
  readonly hasClasses?: boolean;
  /** With a clock, each class has an upload gate. */
  readonly clock?: Clock;
  /** Stores with the same content behave like the processes of one cluster. */
  readonly content?: MemoryContent;
}

type Defer = (run: () => void, pool?: string) => void;

export function openMemoryStore(options: MemoryStoreOptions = {}): NodeStore {
  return new MemoryStore(options);
}

interface StoredSegment {
  bytes: Uint8Array;
  length: number;
}

interface StoredLog extends LogWithSlots {
  epoch: Epoch;
  /** The log is sealed for the owners of lower epochs. */
  sealedBelow: number;
  header: Uint8Array | null;
  readonly segments: Map<number, StoredSegment>;
  /** The volume stores that may still have operations in flight. */
  readonly open: Set<MemoryVolumeStore>;
}

/** Everything that a memory store holds. */
export class MemoryContent {
  readonly pools = new Map<string, MemoryPool>();
  readonly defaultPool = this.pool('blocks');
  readonly pages: ByGeneration<Uint8Array> = new Map();
  readonly logs = new Map<VolumeId, StoredLog>();
  readonly statusRecords = new Map<string, Uint8Array>();
  readonly backups = backupPartsInMemory();
  incarnation = 0;
  classList: ClassList | null = null;

  pool(name: string): MemoryPool {
    const pool = this.pools.get(name) ?? new MemoryPool(name);
    this.pools.set(name, pool);
    return pool;
  }
}

class MemoryStore implements NodeStore {
  readonly kind = 'memory';
  readonly defer: Defer | null;
  readonly content: MemoryContent;
  readonly classes: MemoryClasses | undefined;
  readonly pages: MemoryContent['pages'];
  readonly logs: MemoryContent['logs'];
  readonly backups: MemoryContent['backups'];

  constructor({ defer, hasClasses, clock, content = new MemoryContent() }: MemoryStoreOptions) {
    this.defer = defer ?? null;
    this.content = content;
    this.pages = content.pages;
    this.logs = content.logs;
    this.backups = content.backups;
    this.classes = hasClasses ? new MemoryClasses(this, clock) : undefined;
  }

  /** Runs an operation immediately, or when the simulator schedules it. */
  promise<Result>(operation: () => Result, pool?: MemoryPool): Promise<Result> {
    return new Promise((resolve, reject) => {
      const run = () => {
        try {
          resolve(operation());
        } catch (error) {
          reject(error);
        }
      };
      if (this.defer === null) run();
      else this.defer(run, pool?.name);
    });
  }

  readStatusRecord(node: string): Promise<Uint8Array | null> {
    return this.promise(() => this.content.statusRecords.get(node)?.slice() ?? null);
  }

  writeStatusRecord(node: string, record: Uint8Array): Promise<void> {
    return this.promise(() => void this.content.statusRecords.set(node, record.slice()));
  }

  removeStatusRecord(node: string): Promise<void> {
    return this.promise(() => void this.content.statusRecords.delete(node));
  }

  incarnation(): Promise<number> {
    return this.promise(() => this.content.incarnation);
  }

  beginIncarnation(incarnation: number): Promise<void> {
    return this.promise(() => {
      this.content.incarnation = incarnation;
    });
  }

  takeOver(volume: VolumeId, epoch: Epoch, clean: boolean, classOf: ClassOf = () => DEFAULT_CLASS): Promise<Takeover> {
    return this.promise(() => {
      let log = this.logs.get(volume);
      const from = log?.epoch ?? null;
      if (log === undefined) {
        log = {
          epoch,
          sealedBelow: 0,
          header: null,
          segments: new Map(),
          slots: new Map(),
          slotCount: 0,
          open: new Set(),
        };
        this.logs.set(volume, log);
      }
      if (log.epoch > epoch) throw superseded(volume, epoch, log.epoch);
      log.epoch = epoch;
      const quiet = clean || log.open.size === 0;
      const store = new MemoryVolumeStore(this, volume, epoch, log, classOf);
      log.open.add(store);
      return { store, header: log.header?.slice() ?? null, segments: segmentsOf(log), from, quiet };
    });
  }

  sealLog(volume: VolumeId, below: Epoch): Promise<void> {
    return this.promise(() => {
      const log = this.logs.get(volume);
      if (log !== undefined) log.sealedBelow = Math.max(log.sealedBelow, below);
    });
  }

  immutableObject(generation: Generation, index: number): BlockObject {
    return (
      this.placedObjects(null, null)?.object(generation, index) ??
      new MemoryHandle(this, null, this.content.defaultPool, generation, index)
    );
  }

  /** Returns null in a store without classes. */
  placedObjects(volume: MemoryVolumeStore | null, classOf: ClassOf | null): PlacedObjects<MemoryClassPool> | null {
    if (this.classes === undefined) return null;
    return new PlacedObjects(
      this.classes.placement,
      classOf,
      ({ stored }, { generation, index }) => new MemoryHandle(this, volume, stored, generation, index),
    );
  }

  writeBlock(generation: Generation, index: number, bytes: Uint8Array, className = DEFAULT_CLASS): Promise<void> {
    if (this.classes !== undefined) return this.classes.writeBlock({ generation, index }, bytes, className);
    const { defaultPool } = this.content;
    return this.promise(() => {
      const created = defaultPool.create(generation, index, NO_OWNER);
      if (created === null) throw objectExists(generation, index);
      defaultPool.write(created, 0, bytes);
    });
  }

  restoreBlock(name: ObjectName, bytes: Uint8Array): Promise<void> {
    if (this.classes !== undefined) return restoreCopies(this.classes.placement, name, bytes);
    return this.promise(() => this.content.defaultPool.restore(name, bytes));
  }

  readPage(generation: Generation, sequence: number): Promise<Uint8Array> {
    return this.promise(() => {
      const page = this.pages.get(generation)?.get(sequence);
      if (page === undefined) throw pageMissing(generation, sequence);
      return page.slice();
    });
  }

  readHeader(volume: VolumeId): Promise<Uint8Array | null> {
    return this.promise(() => this.logs.get(volume)?.header ?? null);
  }

  readLog(volume: VolumeId): Promise<VolumeLog | null> {
    return this.promise(() => {
      const log = this.logs.get(volume);
      if (log === undefined) return null;
      return { epoch: log.epoch as Epoch, header: log.header?.slice() ?? null, segments: segmentsOf(log) };
    });
  }

  readSlots(volume: VolumeId): Promise<(Uint8Array | null)[]> {
    return this.promise(() => readSlots(this.logs.get(volume)));
  }

  async *list(kind: CollectedKind, wanted: (generation: Generation) => boolean): AsyncIterable<readonly ObjectName[]> {
    const places: ByGeneration<unknown>[] = [kind === 'page' ? this.pages : this.content.defaultPool.objects];
    if (kind === 'object' && this.classes !== undefined) {
      const { placement } = this.classes;
      await placement.refresh();
      places.length = 0;
      for (const pool of placement.pools)
        if ((await unlessLost(pool.use(() => true))) !== null) places.push(pool.stored.objects);
    }
    for (const place of places) {
      // Iterating a Map during changes still visits every entry that remains in it.
      for (const [generation, names] of place) {
        if (!wanted(generation as Generation)) continue;
        for (const indexes of batches(names.keys())) {
          yield await this.promise(() => indexes.map((index) => ({ generation: generation as Generation, index })));
        }
      }
    }
  }

  async *listLogs(): AsyncIterable<readonly VolumeId[]> {
    for (const volumes of batches(this.logs.keys())) yield await this.promise(() => volumes);
  }

  remove(kind: CollectedKind, names: readonly ObjectName[]): Promise<RemovalResult> {
    if (kind === 'object' && this.classes !== undefined) {
      const { placement } = this.classes;
      // Of several copies, it removes one, as the RADOS driver does.
      const removeOne = async (name: ObjectName) => (await placement.findIfAny(name))?.pool.delete(name) ?? null;
      return Promise.all(names.map(removeOne)).then(sumRemovals);
    }
    return this.promise(() => sumRemovals(names.map((name) => this.removeNow(kind, name))));
  }

  /** Returns the freed bytes, or null if the name is missing. */
  private removeNow(kind: CollectedKind, name: ObjectName): number | null {
    if (kind === 'object') {
      const object = this.content.defaultPool.find(name);
      return object === undefined ? null : this.content.defaultPool.remove(object);
    }
    const page = this.pages.get(name.generation)?.get(name.index);
    removeName(this.pages, name);
    return page?.byteLength ?? null;
  }

  closeIdle(): void {
    // Nothing is open.
  }

  removeLog(volume: VolumeId): Promise<void> {
    return this.promise(() => {
      this.logs.get(volume)?.slots.clear();
      this.logs.delete(volume);
    });
  }

  objectExists(name: ObjectName): Promise<boolean> {
    if (this.classes !== undefined) return this.classes.placement.exists(name);
    return this.promise(() => this.content.defaultPool.find(name) !== undefined);
  }

  status(className = DEFAULT_CLASS): Promise<StoreStatus> {
    const measure = (pool: MemoryPool) =>
      this.promise<StoreStatus>(() => ({
        kind: this.kind,
        location: 'memory of this process',
        usedBytes: pool.usedBytes,
        availableBytes: Number.isFinite(pool.capacityBytes) ? Math.max(0, pool.capacityBytes - pool.usedBytes) : null,
      }));
    const opening = this.classes?.placement.poolOf(className);
    return opening?.then(({ stored }) => measure(stored)) ?? measure(this.content.defaultPool);
  }

  async close(): Promise<void> {}
}

class MemoryVolumeStore implements VolumeStore {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly store: MemoryStore;
  readonly slots: SlotStore;
  private readonly log: StoredLog;
  private readonly placed: PlacedObjects<MemoryClassPool> | null;
  private readonly dirty = new Set<StoredObject>();
  private failure: ArchipelagoError | null = null;
  private closing: Promise<void> | null = null;
  private inFlight = 0;
  private whenIdle: (() => void) | null = null;

  constructor(store: MemoryStore, volume: VolumeId, epoch: Epoch, log: StoredLog, classOf: ClassOf) {
    this.store = store;
    this.volume = volume;
    this.epoch = epoch;
    this.log = log;
    this.slots = new MemorySlots(this, log);
    this.placed = store.placedObjects(this, classOf);
  }

  get isLogRemoved(): boolean {
    return this.store.logs.get(this.volume) !== this.log;
  }

  /** True if operations run synchronously, without allocating a closure. */
  get isImmediate(): boolean {
    return this.store.defer === null && this.failure === null;
  }

  object(generation: Generation, index: number): WritableBlockObject {
    const { store, placed } = this;
    return (
      placed?.object(generation, index) ?? new MemoryHandle(store, this, store.content.defaultPool, generation, index)
    );
  }

  appendJournal(segment: number, position: number, bytes: Uint8Array, waiter: StoreWaiter): boolean {
    return this.submit(waiter, () => this.append(segment, position, bytes));
  }

  private append(segment: number, position: number, bytes: Uint8Array): ArchipelagoError | null {
    if (this.log.epoch > this.epoch) return superseded(this.volume, this.epoch, this.log.epoch);
    let stored = this.log.segments.get(segment);
    if (stored === undefined) {
      stored = { bytes: EMPTY, length: 0 };
      this.log.segments.set(segment, stored);
    }
    assert(position <= stored.length, 'a journal append leaves no gap');
    stored.bytes = grow(stored.bytes, position + bytes.byteLength);
    stored.bytes.set(bytes, position);
    stored.length = position + bytes.byteLength;
    return null;
  }

  dropSegments(segment: number): Promise<void> {
    return this.promise(() => {
      this.checkLog();
      for (const number of this.log.segments.keys()) if (number < segment) this.log.segments.delete(number);
    });
  }

  async writeHeader(bytes: Uint8Array, after?: Promise<void>): Promise<void> {
    const copy = bytes.slice();
    await after;
    return this.promise(() => {
      this.checkLog();
      this.log.header = copy;
    });
  }

  writePage(generation: Generation, sequence: number, bytes: Uint8Array): Promise<void> {
    return this.promise(() => {
      let pages = this.store.pages.get(generation);
      if (pages === undefined) {
        pages = new Map();
        this.store.pages.set(generation, pages);
      }
      const before = pages.get(sequence);
      assert(before === undefined || Buffer.compare(before, bytes) === 0, 'a page is never changed');
      pages.set(sequence, bytes.slice());
    });
  }

  sync(): Promise<void> {
    return this.promise(() => this.dirty.clear());
  }

  syncJournal(): Promise<void> {
    return this.promise(() => {
      // Appends need no sync in memory.
    });
  }

  isUnsealed(): Promise<boolean> {
    const { store, log, epoch } = this;
    return store.promise(() => store.logs.get(this.volume) === log && log.epoch === epoch && log.sealedBelow <= epoch);
  }

  unsynced(): ObjectName[] {
    return Array.from(this.dirty, ({ generation, index }) => ({ generation, index }));
  }

  watchUnsynced(): UnsyncedWatch {
    return { take: () => this.unsynced(), close: () => undefined };
  }

  adoptUnsynced(names: Iterable<ObjectName>): void {
    for (const name of names) {
      for (const pool of this.store.content.pools.values()) {
        const object = pool.find(name);
        if (object !== undefined) this.dirty.add(object);
      }
    }
  }

  /** Both the volume's user and the store may call this, even concurrently. */
  close(): Promise<void> {
    this.closing ??= this.closeOnce();
    return this.closing;
  }

  private async closeOnce(): Promise<void> {
    this.failure ??= storeClosed('the volume store');
    if (this.inFlight > 0) await new Promise<void>((resolve) => (this.whenIdle = resolve));
    this.log.open.delete(this);
  }

  /** Runs a data-path operation immediately, or defers it to the simulator. */
  submit(waiter: StoreWaiter, operation: () => ArchipelagoError | null, pool?: MemoryPool): boolean {
    if (this.failure !== null) return refuse(waiter, this.failure);
    if (this.store.defer === null) return settle(waiter, operation());
    this.inFlight++;
    this.store.defer(() => {
      const error = operation();
      this.ended();
      waiter.storeDone(error);
    }, pool?.name);
    return false;
  }

  async promise<Result>(operation: () => Result): Promise<Result> {
    if (this.failure !== null) throw this.failure;
    this.inFlight++;
    try {
      return await this.store.promise(operation);
    } finally {
      this.ended();
    }
  }

  private ended(): void {
    this.inFlight--;
    if (this.inFlight === 0) this.whenIdle?.();
  }

  private checkLog(): void {
    if (this.log.epoch > this.epoch) throw superseded(this.volume, this.epoch, this.log.epoch);
  }

  /**
   * Returns an error if this owner must not modify the object. A lower stored epoch is accepted, because after a clean
   * handover the object still carries the previous owner's epoch.
   */
  refusal(object: StoredObject): ArchipelagoError | null {
    return object.epoch > this.epoch ? superseded(this.volume, this.epoch, object.epoch) : null;
  }

  changed(object: StoredObject): void {
    this.dirty.add(object);
  }

  forget(object: StoredObject): void {
    this.dirty.delete(object);
  }
}

/** An object handle. `volume` is null for a read-only handle. */
class MemoryHandle implements WritableBlockObject {
  readonly generation: Generation;
  readonly index: number;
  private readonly store: MemoryStore;
  private readonly volume: MemoryVolumeStore | null;
  private readonly pool: MemoryPool;
  /** The cached result of `find`. */
  private known: StoredObject | undefined;

  constructor(
    store: MemoryStore,
    volume: MemoryVolumeStore | null,
    pool: MemoryPool,
    generation: Generation,
    index: number,
  ) {
    this.store = store;
    this.pool = pool;
    this.volume = volume;
    this.generation = generation;
    this.index = index;
  }

  release(): void {
    this.known = undefined;
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    if (this.volume === null ? this.store.defer === null : this.volume.isImmediate)
      return settle(waiter, this.readNow(offset, into));
    if (this.volume !== null) return this.volume.submit(waiter, () => this.readNow(offset, into), this.pool);
    this.store.defer?.(() => waiter.storeDone(this.readNow(offset, into)), this.pool.name);
    return false;
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return readEachRange(this, ranges, waiter);
  }

  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const volume = this.writer();
    if (volume.isImmediate) return settle(waiter, this.createNow(volume, offset, data));
    return volume.submit(waiter, () => this.createNow(volume, offset, data), this.pool);
  }

  createRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return createThenWrite(this, ranges, waiter);
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const volume = this.writer();
    if (volume.isImmediate) return settle(waiter, this.writeNow(volume, offset, data));
    return volume.submit(waiter, () => this.writeNow(volume, offset, data), this.pool);
  }

  zero(offset: number, length: number, waiter: StoreWaiter): boolean {
    const volume = this.writer();
    return volume.submit(waiter, () => this.zeroNow(volume, offset, length), this.pool);
  }

  remove(waiter: StoreWaiter): boolean {
    const volume = this.writer();
    return volume.submit(waiter, () => this.removeNow(volume), this.pool);
  }

  fence(waiter: StoreWaiter): boolean {
    const volume = this.writer();
    return volume.submit(waiter, () => this.fenceNow(volume), this.pool);
  }

  private readNow(offset: number, into: Uint8Array): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return this.missing();
    // A stale owner may read; it must not return the data to a client.
    object.bytes.read(offset, into);
    return null;
  }

  private createNow(volume: MemoryVolumeStore, offset: number, data: Uint8Array): ArchipelagoError | null {
    const { generation, index } = this;
    if (this.pool.isLost) return this.missing();
    const object = this.pool.create(generation, index, volume.epoch);
    if (object === null) return objectExists(generation, index);
    this.known = object;
    this.pool.write(object, offset, data);
    volume.changed(object);
    return null;
  }

  private writeNow(volume: MemoryVolumeStore, offset: number, data: Uint8Array): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return this.missing();
    const refusal = volume.refusal(object);
    if (refusal !== null) return refusal;
    this.pool.write(object, offset, data);
    volume.changed(object);
    return null;
  }

  private zeroNow(volume: MemoryVolumeStore, offset: number, length: number): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return this.missing();
    const refusal = volume.refusal(object);
    if (refusal !== null) return refusal;
    this.pool.usedBytes -= object.bytes.zero(offset, length);
    volume.changed(object);
    return null;
  }

  private removeNow(volume: MemoryVolumeStore): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return null;
    const refusal = volume.refusal(object);
    if (refusal !== null) return refusal;
    this.pool.remove(object);
    volume.forget(object);
    return null;
  }

  private fenceNow(volume: MemoryVolumeStore): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return this.missing();
    const refusal = volume.refusal(object);
    if (refusal !== null) return refusal;
    object.epoch = volume.epoch;
    return null;
  }

  private find(): StoredObject | undefined {
    if (this.pool.isLost) return undefined;
    if (this.known === undefined || this.known.removed) this.known = this.pool.find(this);
    return this.known;
  }

  private missing(): ArchipelagoError {
    const { pool, generation, index } = this;
    return pool.isLost ? poolLost(pool.name, 'its pool no longer exists') : objectMissing(generation, index);
  }

  private writer(): MemoryVolumeStore {
    assert(this.volume !== null, 'only the owner modifies an object');
    return this.volume;
  }
}

function sumRemovals(freed: readonly (number | null)[]): RemovalResult {
  const removed = freed.filter((bytes) => bytes !== null);
  return { count: removed.length, bytes: removed.reduce((sum, bytes) => sum + bytes, 0) };
}

function segmentsOf(log: StoredLog): JournalSegment[] {
  return [...log.segments]
    .sort(([a], [b]) => a - b)
    .map(([number, { bytes, length }]) => ({ number, bytes: bytes.slice(0, length) }));
}

function settle(waiter: StoreWaiter, error: ArchipelagoError | null): boolean {
  return error === null || refuse(waiter, error);
}

/** Doubles the capacity, so that the amortized cost of an append is proportional to its length. */
function grow(bytes: Uint8Array, length: number): Uint8Array {
  if (length <= bytes.byteLength) return bytes;
  const larger = new Uint8Array(Math.max(length, 2 * bytes.byteLength, 4096));
  larger.set(bytes);
  return larger;
}
