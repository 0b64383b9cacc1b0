/**
 * One block object as a file. All handles of one owner to an object share an `ObjectFile`, and with it the file
 * descriptor, the cached file size and the estimate of which pages are in the page cache.
 *
 * Small transfers are synchronous and allocate nothing if they will not block on the disk: writes, and reads from
 * the page cache (`small-reads.ts`). Everything else is asynchronous.
 */
import { constants } from 'node:fs';
import { ArchipelagoError, assert, type Generation } from '../../base/index.ts';
import { objectExists, objectMissing, refuse } from '../errors.ts';
import type { StoreWaiter, WritableBlockObject } from '../store.ts';
import { storeFull } from '../upload-gate.ts';
import { Descriptor, type DescriptorHolder } from './descriptors.ts';
import { syncData, syncFile, unlessGone } from './durability.ts';
import { replaceByCopy } from './fence.ts';
import { fenceCopyPath, objectPath } from './layout.ts';
import { type ParkedOperation, performParked } from './parked.ts';
import type { FileStoreParts } from './parts.ts';
import type { Reserve } from './reserve.ts';
import { PAGE_MASK, Residency } from './residency.ts';
import type { ReadHistory } from './small-reads.ts';
import {
  isAllocated,
  type Reader,
  readWhole,
  type TransferDone,
  writeWhole,
  writeWholeSync,
  ZEROS,
  zeroData,
} from './transfer.ts';
import type { UnsyncedFile } from './unsynced-files.ts';

/**
 * The kernel caches new data in folios as large as the write, and on ext4 each later write walks through all blocks of
 * its folio. A range is therefore first written in pieces of this size, which halves the cost of 4 KiB overwrites.
 */
const FIRST_WRITE_PIECE_BYTES = 65_536;

/** The owner of an object file: a volume's owner, or the store itself for immutable objects. */
export interface ObjectOwner {
  readonly parts: FileStoreParts;
  readonly openFlags: number;
  /** Null for an owner that never fences. */
  readonly logDirectory: string | null;
  /** Set once the owner must stop. Every later call fails with it. */
  readonly failure: ArchipelagoError | null;
  /**
   * Set if `failure` is a failed sync. Mutations in flight then fail with it too, because the next owner receives only
   * the objects that were unsynced at the time of the failure.
   */
  readonly syncFailure: ArchipelagoError | null;
  /** True if the owner's unsynced objects must not be evicted, however few descriptors are left. */
  readonly keepsUnsyncedOpen: boolean;
  /** Creates the directory for the objects of a generation. */
  prepareGeneration(generation: Generation): void;
  /**
   * Returns a `stale-epoch` error if a later owner has taken over, otherwise null. It is synchronous, because it only
   * lists a small directory that the takeover has already read.
   */
  supersededNow(): ArchipelagoError | null;
  created(file: ObjectFile): void;
  /** Resolves once the owner's log would survive a power failure. */
  logSettled(): Promise<void>;
  /** Returns true if the previous owner left the object unsynced and it has not been synced since. */
  hasAdopted(file: ObjectFile): boolean;
  /** Called when a fence has replaced the object with a new file. */
  fenced(file: ObjectFile): void;
  changed(file: ObjectFile): void;
  /** Called when all completed writes to the object are durable. */
  synced(file: ObjectFile): void;
  /** Called before the descriptor of an unsynced object is evicted. */
  closingUnsynced(file: ObjectFile): void;
  /** Reports a failed sync, after which durability is unknown. */
  syncFailed(error: unknown): void;
  removed(file: ObjectFile): void;
  operationStarted(): void;
  operationEnded(): void;
  /** Called when the object has no handle and no open descriptor. */
  unused(file: ObjectFile): void;
}

export class ObjectFile implements WritableBlockObject, DescriptorHolder, UnsyncedFile, ReadHistory {
  readonly generation: Generation;
  readonly index: number;
  readonly owner: ObjectOwner;
  recentlyUsed = false;
  /** True if the object was modified since its last sync started. */
  dirty = false;
  handles = 0;
  cachedReads = 0;
  private readonly parts: FileStoreParts;
  private readonly residency = new Residency();
  /** The pages that large writes have put into the page cache. Unlike `residency`, it includes no holes. */
  private readonly writtenInPieces = new Residency();
  private descriptor: Descriptor | null = null;
  /** True if the cache has closed the descriptor. The kernel then probably still has the inode in memory. */
  private wasEvicted = false;
  /**
   * The file size, valid while the descriptor is open. It grows when a write *starts*, so that zeroing by truncation
   * cannot cut off an in-flight write beyond the zeroed range (test: 'zero to the end during a large write').
   */
  private size = 0;
  /**
   * True while the file is being opened, truncated, fenced or removed. Operations are parked meanwhile, and the caller
   * must bound their number.
   */
  private gated = false;
  /** The number of reads and mutations in flight in the thread pool. */
  private transfers = 0;
  /** The continuation of a fence that waits for those transfers. */
  private whenQuiet: (() => void) | null = null;
  private parked: ParkedOperation[] = [];
  /** The number of running or scheduled syncs. The data that they cover counts as unsynced until they complete. */
  private syncs = 0;
  private lastSync: Promise<void> = Promise.resolve();

  constructor(owner: ObjectOwner, generation: Generation, index: number) {
    this.owner = owner;
    this.parts = owner.parts;
    this.generation = generation;
    this.index = index;
  }

  get isBusy(): boolean {
    if (this.gated || (this.descriptor !== null && this.descriptor.users > 0)) return true;
    return this.isUnsynced && (this.owner.keepsUnsyncedOpen || !this.parts.unsynced.mayClose(this));
  }

  /** While this is true, only an open descriptor is certain to receive the object's write-back errors. */
  get isUnsynced(): boolean {
    return this.dirty || this.isSyncing;
  }

  get isSyncing(): boolean {
    return this.syncs > 0;
  }

  get isHeld(): boolean {
    return this.handles > 0;
  }

  get isUnused(): boolean {
    return this.handles === 0 && this.descriptor === null && !this.gated;
  }

  get path(): string {
    return objectPath(this.parts.directory, this.generation, this.index);
  }

  /** The descriptor stays open for the next handle until the cache evicts it. */
  release(): void {
    assert(this.handles > 0, 'a handle is released once');
    this.handles--;
    if (this.isUnused) this.owner.unused(this);
  }

  evict(): void {
    if (this.isUnsynced) this.owner.closingUnsynced(this);
    this.descriptor?.retireAtOnce();
    this.descriptor = null;
    this.wasEvicted = true;
    if (this.isUnused) this.owner.unused(this);
  }

  /** Closes the descriptor now, regardless of the cache's eviction order. */
  detach(): void {
    this.parts.descriptors.delete(this);
    this.descriptor?.retire();
    this.descriptor = null;
    this.wasEvicted = false;
    if (this.isUnused) this.owner.unused(this);
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    const descriptor = this.descriptor;
    if (descriptor === null || this.gated || this.owner.failure !== null)
      return this.park('read', offset, into.byteLength, into, waiter);
    this.recentlyUsed = true;
    const length = into.byteLength;
    const present = Math.min(length, this.size - offset);
    if (present <= 0) {
      into.fill(0);
      return true;
    }
    const { files, smallBytes, smallReads } = this.parts;
    if (present > smallBytes) return this.readLater(files, descriptor, offset, into, present, waiter);
    let count: number;
    try {
      count = smallReads.tryRead(this, descriptor.fd, into, present, offset);
    } catch (error) {
      return refuse(waiter, this.failed('reading', error));
    }
    if (count !== present) return this.readLater(smallReads, descriptor, offset, into, present, waiter);
    this.residency.mark(offset, present);
    if (present < length) into.fill(0, present);
    return true;
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const descriptor = this.descriptor;
    if (descriptor === null || this.gated || this.owner.failure !== null || this.isAtUnsyncedLimit)
      return this.park('write', offset, data.byteLength, data, waiter);
    return this.put(descriptor, offset, data, data.byteLength, waiter);
  }

  zero(offset: number, length: number, waiter: StoreWaiter): boolean {
    const descriptor = this.descriptor;
    if (descriptor === null || this.gated || this.owner.failure !== null || this.isAtUnsyncedLimit)
      return this.park('zero', offset, length, ZEROS, waiter);
    this.recentlyUsed = true;
    if (offset >= this.size || length === 0) return true;
    if (offset + length >= this.size) return this.truncate(descriptor, offset, waiter);
    zeroData(
      this.parts.files,
      descriptor.fd,
      offset,
      offset + length,
      this.later(descriptor, 'zeroing', offset, length, waiter),
    );
    return false;
  }

  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    if (this.gated || this.owner.failure !== null || this.isAtUnsyncedLimit)
      return this.park('create', offset, data.byteLength, data, waiter);
    if (this.descriptor !== null) return refuse(waiter, objectExists(this.generation, this.index));
    if (this.parts.reserve?.lacksInodes) return refuse(waiter, storeFull());
    let fd: number;
    try {
      fd = this.openNew();
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code;
      return refuse(
        waiter,
        code === 'EEXIST' ? objectExists(this.generation, this.index) : this.failed('creating', error),
      );
    }
    const descriptor = new Descriptor(fd, this.parts);
    this.size = 0;
    this.residency.clear();
    this.descriptor = descriptor;
    this.owner.created(this);
    this.parts.descriptors.add(this);
    const isDone = this.put(descriptor, offset, data, data.byteLength, waiter);
    // Only a second use predicts further use.
    this.recentlyUsed = false;
    return isDone;
  }

  remove(waiter: StoreWaiter): boolean {
    if (this.gated || this.owner.failure !== null) return this.park('remove', 0, 0, ZEROS, waiter);
    const stale = this.owner.supersededNow();
    if (stale !== null) return refuse(waiter, stale);
    this.gated = true;
    this.owner.operationStarted();
    this.detach();
    this.parts.files.unlink(this.path, (error) => {
      const gone = error === null || error.code === 'ENOENT';
      if (gone) this.owner.removed(this);
      this.finish(waiter, gone ? null : this.failed('removing', error));
    });
    return false;
  }

  fence(waiter: StoreWaiter): boolean {
    if (this.gated || this.owner.failure !== null) return this.park('fence', 0, 0, ZEROS, waiter);
    this.gated = true;
    this.owner.operationStarted();
    // Wait for this owner's transfers, which could otherwise land in the old file after the copy has read that range.
    if (this.transfers === 0) void this.replace(waiter);
    else this.whenQuiet = () => void this.replace(waiter);
    return false;
  }

  private async replace(waiter: StoreWaiter): Promise<void> {
    const { logDirectory } = this.owner;
    assert(logDirectory !== null, 'an immutable object is never fenced');
    try {
      const temporary = fenceCopyPath(logDirectory, this.generation, this.index);
      const copy = () => replaceByCopy(this.parts, this.path, temporary, () => this.mayBeReplaced());
      const { fd, sizeBytes } = await (this.parts.reserve?.fencing(copy) ?? copy());
      this.detach();
      this.size = sizeBytes;
      this.residency.clear();
      this.descriptor = new Descriptor(fd, this.parts);
      this.parts.descriptors.add(this);
      this.owner.fenced(this);
      this.finish(waiter, null);
    } catch (error) {
      // A later owner may have cancelled our fences or removed our log.
      this.finish(waiter, this.owner.supersededNow() ?? this.fenceFailed(error));
    }
  }

  /**
   * The page cache may have dropped unsynced data of the old file before it was copied. The kernel reports that only on
   * a sync of that inode, and no process syncs it after the rename, so it must be synced now.
   */
  private async mayBeReplaced(): Promise<void> {
    await this.owner.logSettled();
    if (!this.isUnsynced && !this.owner.hasAdopted(this)) return;
    try {
      await this.makeDurable();
    } catch (error) {
      this.owner.syncFailed(error);
      throw error;
    }
  }

  private fenceFailed(error: unknown): ArchipelagoError {
    const { code, path } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' && path === this.path
      ? objectMissing(this.generation, this.index)
      : this.failed('fencing', error);
  }

  private get isAtUnsyncedLimit(): boolean {
    return !this.dirty && this.parts.unsynced.isFullFor(this);
  }

  /** Writes that complete from now on belong to the next sync. */
  beginSync(): void {
    this.dirty = false;
    this.syncs++;
  }

  endSync(): void {
    this.syncs--;
    if (!this.isUnsynced) this.owner.synced(this);
  }

  async syncAlone(): Promise<void> {
    if (this.owner.failure !== null) return this.parts.unsynced.delete(this);
    this.beginSync();
    try {
      await this.makeDurable();
    } catch (error) {
      this.owner.syncFailed(error);
    }
    this.endSync();
  }

  /**
   * Makes completed writes durable. Syncs are serialized, because the kernel would report a write-back error to only
   * one of two concurrent calls.
   */
  makeDurable(): Promise<void> {
    this.lastSync = this.lastSync.then(() => this.syncNow());
    return this.lastSync;
  }

  /** A removed object needs no sync. */
  private async syncNow(): Promise<void> {
    const descriptor = this.descriptor;
    if (descriptor !== null) {
      descriptor.users++;
      try {
        await syncData(this.parts.files, descriptor.fd);
      } finally {
        descriptor.leave();
      }
      return;
    }
    await unlessGone(syncFile(this.parts.files, this.path));
  }

  /** Writes the first `length` bytes of `data`, synchronously if that will not block. */
  private put(descriptor: Descriptor, offset: number, data: Uint8Array, length: number, waiter: StoreWaiter): boolean {
    this.recentlyUsed = true;
    const end = offset + length;
    const startedMs = this.parts.clock.nowMs();
    // A partial write to a page that is on disk but not cached makes the kernel read the page first.
    const isPartial = ((offset | length) & PAGE_MASK) !== 0;
    const fills = isPartial && offset < this.size && !this.residency.covers(offset, length);
    if (offset > this.size) this.residency.markHole(this.size, offset);
    if (end > this.size) this.size = end;
    const { reserve, dataFiles } = this.parts;
    if (length > this.parts.smallBytes || fills || this.parts.backoff.isSlow(startedMs) || reserve?.isTight) {
      const whole = length === data.byteLength ? data : data.subarray(0, length);
      const done = this.later(descriptor, 'writing', offset, length, waiter);
      if (reserve?.isTight) this.writeIfAdmitted(reserve, descriptor.fd, whole, offset, done);
      else writeWhole(dataFiles, descriptor.fd, whole, offset, done, this.choosePieceBytes(offset, length));
      return false;
    }
    try {
      writeWholeSync(dataFiles, descriptor.fd, data, length, offset);
    } catch (error) {
      this.recordChange();
      return refuse(waiter, this.failed('writing', error));
    }
    this.parts.backoff.took(startedMs, this.parts.clock.nowMs());
    // Only partial writes consult the bitmap, and its CPU cache misses would slow down scattered whole pages.
    if (isPartial) this.residency.mark(offset, length);
    this.recordChange();
    return true;
  }

  /** Returns undefined for a single call. In a shared directory each call would wait for the server. */
  private choosePieceBytes(offset: number, length: number): number | undefined {
    if (length <= FIRST_WRITE_PIECE_BYTES || this.parts.isShared || this.writtenInPieces.covers(offset, length)) return;
    this.writtenInPieces.mark(offset, length);
    return FIRST_WRITE_PIECE_BYTES;
  }

  /** Guests must not use free space that belongs to the reserve. An overwrite needs no space. */
  private writeIfAdmitted(reserve: Reserve, fd: number, data: Uint8Array, offset: number, done: TransferDone): void {
    const { dataFiles } = this.parts;
    reserve
      .admitsGrowth(data.byteLength)
      .then((isAdmitted) => isAdmitted || isAllocated(dataFiles, this.path, fd, offset, data.byteLength))
      .then((fits) => (fits ? writeWhole(dataFiles, fd, data, offset, done) : done(storeFull())), done);
  }

  /** Also called for a failed write: part of it may be visible, and a snapshot must then preserve that part. */
  private recordChange(): void {
    if (!this.dirty) this.owner.changed(this);
  }

  private readLater(
    reader: Reader,
    descriptor: Descriptor,
    offset: number,
    into: Uint8Array,
    present: number,
    waiter: StoreWaiter,
  ): boolean {
    this.begin(descriptor);
    readWhole(reader, descriptor.fd, into, present, offset, (error) => {
      this.end(descriptor);
      if (error !== null) return waiter.storeDone(this.failed('reading', error));
      into.fill(0, present);
      this.residency.mark(offset, present);
      waiter.storeDone(null);
    });
    return false;
  }

  /** Registers a mutation in the thread pool, and returns its completion callback. */
  private later(
    descriptor: Descriptor,
    what: string,
    offset: number,
    length: number,
    waiter: StoreWaiter,
  ): TransferDone {
    this.begin(descriptor);
    return (error) => {
      this.end(descriptor);
      this.recordChange();
      if (error !== null) return waiter.storeDone(this.failed(what, error));
      this.residency.mark(offset, length);
      waiter.storeDone(this.owner.syncFailure);
    };
  }

  /**
   * Zeroes everything from `offset` on and frees its space. The gate is closed, because no other operation may extend
   * the file meanwhile.
   */
  private truncate(descriptor: Descriptor, offset: number, waiter: StoreWaiter): boolean {
    this.gated = true;
    this.begin(descriptor);
    this.parts.files.ftruncate(descriptor.fd, offset, (error) => {
      this.end(descriptor);
      if (error === null) {
        this.size = offset;
        this.writtenInPieces.clear();
        this.recordChange();
      }
      waiter.storeDone(error === null ? this.owner.syncFailure : this.failed('truncating', error));
      this.openGate();
    });
    return false;
  }

  private begin(descriptor: Descriptor): void {
    descriptor.users++;
    this.transfers++;
    this.owner.operationStarted();
  }

  private end(descriptor: Descriptor): void {
    descriptor.leave();
    this.transfers--;
    this.owner.operationEnded();
    const { whenQuiet } = this;
    if (whenQuiet === null || this.transfers > 0) return;
    this.whenQuiet = null;
    whenQuiet();
  }

  /** Completes the operation that closed the gate. */
  private finish(waiter: StoreWaiter, error: ArchipelagoError | null): void {
    this.owner.operationEnded();
    waiter.storeDone(error);
    this.openGate();
  }

  private failed(what: string, error: unknown): ArchipelagoError {
    return ArchipelagoError.from(error, `${what} ${this.path}`);
  }

  private openNew(): number {
    const flags = constants.O_RDWR | constants.O_CREAT | constants.O_EXCL;
    try {
      return this.parts.dataFiles.openSync(this.path, flags, 0o600);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      this.owner.prepareGeneration(this.generation);
      return this.parts.dataFiles.openSync(this.path, flags, 0o600);
    }
  }

  /** Queues an operation until the gate opens, and opens the file if the operation needs that. */
  private park(
    kind: ParkedOperation['kind'],
    offset: number,
    length: number,
    bytes: Uint8Array,
    waiter: StoreWaiter,
  ): boolean {
    if (this.owner.failure !== null) return refuse(waiter, this.owner.failure);
    const operation = { kind, offset, length, bytes, waiter };
    if (!this.gated && kind !== 'create' && this.reopen()) return performParked(this, operation);
    this.owner.operationStarted();
    this.parked.push(operation);
    if (this.gated) return false;
    if (kind === 'create' || this.descriptor !== null) this.waitForUnsyncedSlot();
    else this.open();
    return false;
  }

  /** Waits until syncs of other objects bring the number of unsynced objects below the limit. */
  private waitForUnsyncedSlot(): void {
    this.gated = true;
    this.parts.unsynced.wait(() => this.openGate());
  }

  /** Opens an evicted file synchronously, if that will not block. Returns true if it has opened the file. */
  private reopen(): boolean {
    const { files, clock, backoff, isShared } = this.parts;
    if (this.descriptor !== null || !this.wasEvicted || isShared) return false;
    const startedMs = clock.nowMs();
    if (backoff.isSlow(startedMs)) return false;
    let fd: number;
    try {
      fd = files.openSync(this.path, this.owner.openFlags);
    } catch {
      // The asynchronous path retries and reports the error.
      return false;
    }
    backoff.took(startedMs, clock.nowMs());
    return this.attach(fd) === null;
  }

  private open(): void {
    this.gated = true;
    this.parts.files.open(this.path, this.owner.openFlags, 0o600, (error, fd) => {
      if (error !== null) this.openFailed(error);
      else this.openGate(this.attach(fd));
    });
  }

  /** Starts to use a descriptor that was opened by path, or closes it and returns the reason. */
  private attach(fd: number): ArchipelagoError | null {
    const descriptor = new Descriptor(fd, this.parts);
    let refusal: ArchipelagoError | null = null;
    try {
      // fstat on an open file does not block. A guest may be waiting for this after a takeover, while the thread pool
      // is busy with the takeover's syncs.
      this.size = this.parts.files.fstatSync(fd).size;
    } catch (error) {
      refusal = this.failed('opening', error);
    }
    refusal ??= this.owner.supersededNow();
    if (refusal !== null) {
      descriptor.retire();
      return refusal;
    }
    this.descriptor = descriptor;
    this.parts.descriptors.add(this);
    return null;
  }

  private openFailed(error: NodeJS.ErrnoException): void {
    const failure =
      error.code === 'ENOENT' ? objectMissing(this.generation, this.index) : this.failed('opening', error);
    this.openGate(failure);
  }

  /** Resumes the parked operations. If opening the file failed, those that need it open fail with `error`. */
  private openGate(error: ArchipelagoError | null = null): void {
    this.gated = false;
    const parked = this.parked;
    this.parked = [];
    for (const operation of parked) {
      const { kind, waiter } = operation;
      if (error !== null && kind !== 'create' && kind !== 'remove' && kind !== 'fence') waiter.storeDone(error);
      else if (performParked(this, operation)) waiter.storeDone(null);
      this.owner.operationEnded();
    }
    this.recentlyUsed = false;
    if (this.isUnused) this.owner.unused(this);
  }
}
