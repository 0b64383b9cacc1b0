/**
 * The memory driver, for tests, benchmarks and the simulator within one process. It fences as the RADOS driver does:
 * each object carries the epoch of the last owner that created or fenced it, and a mutation under a lower epoch is
 * refused. This allows simulating a paused owner.
 */
import { type ArchipelagoError, assert, EMPTY, type Epoch, type Generation, type VolumeId } from '../base/index.ts';
import { batches } from './batches.ts';
import { objectExists, objectMissing, pageMissing, refuse, storeClosed, superseded } from './errors.ts';
import { backupPartsInMemory } from './memory-backup-parts.ts';
import { SparseBytes } from './memory-object.ts';
import { type LogWithSlots, MemorySlots, readSlots } from './memory-slots.ts';
import { createThenWrite, readEachRange } from './ranges.ts';
import type {
  BlockObject,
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
   * within `defer`.
   */
  readonly defer?: (run: () => void) => void;
}

export function openMemoryStore(options: MemoryStoreOptions = {}): NodeStore {
  return new MemoryStore(options.defer ?? null);
}

/** Generations and indexes are safe integers, so doubles represent them exactly. Nested maps avoid string keys. */
type ByGeneration<Value> = Map<number, Map<number, Value>>;

interface StoredObject extends ObjectName {
  bytes: SparseBytes;
  /** The epoch of the last owner that created or fenced the object. It never decreases. */
  epoch: number;
  removed: boolean;
}

/** The epoch of an object that was not created by an owner. */
const NO_OWNER = 0;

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

class MemoryStore implements NodeStore {
  readonly kind = 'memory';
  readonly defer: ((run: () => void) => void) | null;
  readonly objects: ByGeneration<StoredObject> = new Map();
  readonly pages: ByGeneration<Uint8Array> = new Map();
  readonly logs = new Map<VolumeId, StoredLog>();
  private readonly statusRecords = new Map<string, Uint8Array>();
  private lastIncarnation = 0;
  readonly backups = backupPartsInMemory();
  usedBytes = 0;

  constructor(defer: ((run: () => void) => void) | null) {
    this.defer = defer;
  }

  /** Runs an operation immediately, or when the simulator schedules it. */
  promise<Result>(operation: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      const run = () => {
        try {
          resolve(operation());
        } catch (error) {
          reject(error);
        }
      };
      if (this.defer === null) run();
      else this.defer(run);
    });
  }

  readStatusRecord(node: string): Promise<Uint8Array | null> {
    return this.promise(() => this.statusRecords.get(node)?.slice() ?? null);
  }

  writeStatusRecord(node: string, record: Uint8Array): Promise<void> {
    return this.promise(() => void this.statusRecords.set(node, record.slice()));
  }

  removeStatusRecord(node: string): Promise<void> {
    return this.promise(() => void this.statusRecords.delete(node));
  }

  incarnation(): Promise<number> {
    return this.promise(() => this.lastIncarnation);
  }

  beginIncarnation(incarnation: number): Promise<void> {
    return this.promise(() => {
      this.lastIncarnation = incarnation;
    });
  }

  takeOver(volume: VolumeId, epoch: Epoch, clean: boolean): Promise<Takeover> {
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
      const store = new MemoryVolumeStore(this, volume, epoch, log);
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
    return new MemoryHandle(this, null, generation, index);
  }

  writeBlock(generation: Generation, index: number, bytes: Uint8Array): Promise<void> {
    return this.promise(() => {
      const created = this.createObject(generation, index, NO_OWNER);
      if (created === null) throw objectExists(generation, index);
      this.usedBytes += created.bytes.write(0, bytes);
    });
  }

  restoreBlock({ generation, index }: ObjectName, bytes: Uint8Array): Promise<void> {
    return this.promise(() => {
      const stored = this.createObject(generation, index, NO_OWNER) ?? this.objects.get(generation)!.get(index)!;
      this.usedBytes -= stored.bytes.allocatedBytes;
      stored.bytes = new SparseBytes();
      this.usedBytes += stored.bytes.write(0, bytes);
    });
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
    // Iterating a Map during changes still visits every entry that remains in it.
    for (const [generation, names] of this.named(kind)) {
      if (!wanted(generation as Generation)) continue;
      for (const indexes of batches(names.keys())) {
        yield await this.promise(() => indexes.map((index) => ({ generation: generation as Generation, index })));
      }
    }
  }

  async *listLogs(): AsyncIterable<readonly VolumeId[]> {
    for (const volumes of batches(this.logs.keys())) yield await this.promise(() => volumes);
  }

  remove(kind: CollectedKind, names: readonly ObjectName[]): Promise<RemovalResult> {
    return this.promise(() => {
      let count = 0;
      let bytes = 0;
      for (const { generation, index } of names) {
        const siblings = this.named(kind).get(generation);
        const found = siblings?.get(index);
        if (siblings === undefined || found === undefined) continue;
        if (found instanceof Uint8Array) bytes += found.byteLength;
        else {
          found.removed = true;
          bytes += found.bytes.allocatedBytes;
          this.usedBytes -= found.bytes.allocatedBytes;
        }
        siblings.delete(index);
        if (siblings.size === 0) this.named(kind).delete(generation);
        count++;
      }
      return { count, bytes };
    });
  }

  closeIdle(): void {
    // Nothing is open.
  }

  private named(kind: CollectedKind): ByGeneration<StoredObject | Uint8Array> {
    return kind === 'object' ? this.objects : this.pages;
  }

  removeLog(volume: VolumeId): Promise<void> {
    return this.promise(() => {
      this.logs.get(volume)?.slots.clear();
      this.logs.delete(volume);
    });
  }

  objectExists(name: ObjectName): Promise<boolean> {
    return this.promise(() => this.find(name.generation, name.index) !== undefined);
  }

  status(): Promise<StoreStatus> {
    return this.promise(() => ({
      kind: this.kind,
      location: 'memory of this process',
      usedBytes: this.usedBytes,
      availableBytes: null,
    }));
  }

  async close(): Promise<void> {}

  find(generation: number, index: number): StoredObject | undefined {
    return this.objects.get(generation)?.get(index);
  }

  /** Creates an empty object. Returns null if the object already exists. */
  createObject(generation: Generation, index: number, epoch: number): StoredObject | null {
    let siblings = this.objects.get(generation);
    if (siblings === undefined) {
      siblings = new Map();
      this.objects.set(generation, siblings);
    }
    if (siblings.has(index)) return null;
    const object: StoredObject = { generation, index, bytes: new SparseBytes(), epoch, removed: false };
    siblings.set(index, object);
    return object;
  }
}

class MemoryVolumeStore implements VolumeStore {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly store: MemoryStore;
  readonly slots: SlotStore;
  private readonly log: StoredLog;
  private readonly dirty = new Set<StoredObject>();
  private failure: ArchipelagoError | null = null;
  private closing: Promise<void> | null = null;
  private inFlight = 0;
  private whenIdle: (() => void) | null = null;

  constructor(store: MemoryStore, volume: VolumeId, epoch: Epoch, log: StoredLog) {
    this.store = store;
    this.volume = volume;
    this.epoch = epoch;
    this.log = log;
    this.slots = new MemorySlots(this, log);
  }

  get isLogRemoved(): boolean {
    return this.store.logs.get(this.volume) !== this.log;
  }

  /** True if operations run synchronously, without allocating a closure. */
  get isImmediate(): boolean {
    return this.store.defer === null && this.failure === null;
  }

  object(generation: Generation, index: number): WritableBlockObject {
    return new MemoryHandle(this.store, this, generation, index);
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
    for (const { generation, index } of names) {
      const object = this.store.find(generation, index);
      if (object !== undefined) this.dirty.add(object);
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
  submit(waiter: StoreWaiter, operation: () => ArchipelagoError | null): boolean {
    if (this.failure !== null) return refuse(waiter, this.failure);
    if (this.store.defer === null) return settle(waiter, operation());
    this.inFlight++;
    this.store.defer(() => {
      const error = operation();
      this.ended();
      waiter.storeDone(error);
    });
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
  /** The cached result of `find`. */
  private known: StoredObject | undefined;

  constructor(store: MemoryStore, volume: MemoryVolumeStore | null, generation: Generation, index: number) {
    this.store = store;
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
    if (this.volume !== null) return this.volume.submit(waiter, () => this.readNow(offset, into));
    this.store.defer?.(() => waiter.storeDone(this.readNow(offset, into)));
    return false;
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return readEachRange(this, ranges, waiter);
  }

  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const volume = this.writer();
    if (volume.isImmediate) return settle(waiter, this.createNow(volume, offset, data));
    return volume.submit(waiter, () => this.createNow(volume, offset, data));
  }

  createRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return createThenWrite(this, ranges, waiter);
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const volume = this.writer();
    if (volume.isImmediate) return settle(waiter, this.writeNow(volume, offset, data));
    return volume.submit(waiter, () => this.writeNow(volume, offset, data));
  }

  zero(offset: number, length: number, waiter: StoreWaiter): boolean {
    const volume = this.writer();
    return volume.submit(waiter, () => this.zeroNow(volume, offset, length));
  }

  remove(waiter: StoreWaiter): boolean {
    const volume = this.writer();
    return volume.submit(waiter, () => this.removeNow(volume));
  }

  fence(waiter: StoreWaiter): boolean {
    const volume = this.writer();
    return volume.submit(waiter, () => this.fenceNow(volume));
  }

  private readNow(offset: number, into: Uint8Array): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return objectMissing(this.generation, this.index);
    // A stale owner may read; it must not return the data to a client.
    object.bytes.read(offset, into);
    return null;
  }

  private createNow(volume: MemoryVolumeStore, offset: number, data: Uint8Array): ArchipelagoError | null {
    const { generation, index } = this;
    const object = this.store.createObject(generation, index, volume.epoch);
    if (object === null) return objectExists(generation, index);
    this.known = object;
    this.store.usedBytes += object.bytes.write(offset, data);
    volume.changed(object);
    return null;
  }

  private writeNow(volume: MemoryVolumeStore, offset: number, data: Uint8Array): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return objectMissing(this.generation, this.index);
    const refusal = volume.refusal(object);
    if (refusal !== null) return refusal;
    this.store.usedBytes += object.bytes.write(offset, data);
    volume.changed(object);
    return null;
  }

  private zeroNow(volume: MemoryVolumeStore, offset: number, length: number): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return objectMissing(this.generation, this.index);
    const refusal = volume.refusal(object);
    if (refusal !== null) return refusal;
    this.store.usedBytes -= object.bytes.zero(offset, length);
    volume.changed(object);
    return null;
  }

  private removeNow(volume: MemoryVolumeStore): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return null;
    const refusal = volume.refusal(object);
    if (refusal !== null) return refusal;
    this.store.usedBytes -= object.bytes.allocatedBytes;
    object.removed = true;
    volume.forget(object);
    const siblings = this.store.objects.get(this.generation);
    siblings?.delete(this.index);
    if (siblings?.size === 0) this.store.objects.delete(this.generation);
    return null;
  }

  private fenceNow(volume: MemoryVolumeStore): ArchipelagoError | null {
    const object = this.find();
    if (object === undefined) return objectMissing(this.generation, this.index);
    const refusal = volume.refusal(object);
    if (refusal !== null) return refusal;
    object.epoch = volume.epoch;
    return null;
  }

  private find(): StoredObject | undefined {
    if (this.known === undefined || this.known.removed) this.known = this.store.find(this.generation, this.index);
    return this.known;
  }

  private writer(): MemoryVolumeStore {
    assert(this.volume !== null, 'only the owner modifies an object');
    return this.volume;
  }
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
