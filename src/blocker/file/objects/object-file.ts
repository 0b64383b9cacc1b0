/**
 * One block object as a file. All handles of one owner to an object share an `ObjectFile`, and with it the file
 * descriptor, the cached file size and the estimate of which pages are in the page cache.
 *
 * Small reads from the page cache are synchronous and allocate nothing (`small-reads.ts`). In a process that may block,
 * so are creations and small writes. Everything else is asynchronous.
 */
import { ArchipelagoError, assert, type Generation, isSystemError } from '../../../base/index.ts';
import { objectExists, objectMissing, refuse } from '../../errors.ts';
import { readJoined } from '../../joined-read.ts';
import { createThenWrite, readEachRange } from '../../ranges.ts';
import type { ObjectRange, StoreWaiter, WritableBlockObject } from '../../store.ts';
import { storeFull } from '../../upload-gate.ts';
import { objectPath } from '../layout.ts';
import type { FileStoreParts } from '../parts.ts';
import type { ReadHistory } from '../reads/small-reads.ts';
import { writeSoon } from '../small-transfers.ts';
import type { UnsyncedFile } from '../sync/unsynced-files.ts';
import { Descriptor, type DescriptorHolder } from '../system/descriptors.ts';
import { syncData, syncFile, unlessGone } from '../system/durability.ts';
import { isScattered } from '../system/padding.ts';
import { PAGE_MASK, Residency } from '../system/residency.ts';
import { type Reader, readWhole, type TransferDone, writeWholeSync, ZEROS, zeroData } from '../system/transfer.ts';
import { causeOnServer, fenceError, fenceFile } from './object-fence.ts';
import { createFile, createFileLater, openFileLater, reopenFile } from './object-open.ts';
import type { ObjectOwner } from './object-owner.ts';
import { type ParkedOperation, performParked } from './parked.ts';
import { PooledWrites } from './pooled-writes.ts';
import { truncatedError } from './recorded-lengths.ts';

/** A file server sends this many bytes in about the time of another request. */
const SERVER_GAP_BYTES = 128 << 10;
/** Stands for a recorded length that was not looked up yet. It exceeds the size of any block. */
const UNKNOWN_LENGTH = 2 ** 30 - 1;

export class ObjectFile implements WritableBlockObject, DescriptorHolder, UnsyncedFile, ReadHistory {
  readonly generation: Generation;
  readonly index: number;
  readonly owner: ObjectOwner;
  recentlyUsed = false;
  /** True if the object was modified since its last sync started. */
  dirty = false;
  handles = 0;
  cachedReads = 0;
  skipsAccessTimes: boolean | null = null;
  private readonly parts: FileStoreParts;
  private readonly residency = new Residency();
  /** Created on first use, because a process may have a hundred thousand object files. */
  private pooledWrites: PooledWrites | null = null;
  private descriptor: Descriptor | null = null;
  /** True if the cache has closed the descriptor. The kernel then probably still has the inode in memory. */
  private wasEvicted = false;
  /** True once a read may have made the kernel read ahead. */
  private hasReadLater = false;
  /**
   * The file size, valid while the descriptor is open. It grows when a write *starts*, so that zeroing by truncation
   * cannot cut off an in-flight write beyond the zeroed range (test: 'zero to the end during a large write').
   */
  private size = 0;
  /** A shorter file is truncated. Only a read beyond the end of the file looks it up. */
  private recordedLength: number;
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
    this.recordedLength = owner.lengths === undefined ? 0 : UNKNOWN_LENGTH;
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
    if (present < length && this.size < this.recordedLength) return this.readBeyondEnd(offset, into, waiter);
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

  /** Zeros beyond the end of the file are data only if the file has its recorded length. */
  private readBeyondEnd(offset: number, into: Uint8Array, waiter: StoreWaiter): false {
    const { owner, size, recordedLength } = this;
    if (recordedLength !== UNKNOWN_LENGTH) {
      // The next read finds the file if an operator has restored it.
      this.detach();
      return refuse(waiter, truncatedError(this.path, size, recordedLength));
    }
    owner.operationStarted();
    owner.lengths!.lengthOf(this).then(
      (length) => {
        this.recordedLength = length;
        if (this.read(offset, into, waiter)) waiter.storeDone(null);
        owner.operationEnded();
      },
      (error: unknown) => {
        owner.operationEnded();
        waiter.storeDone(this.failed('reading', error));
      },
    );
    return false;
  }

  mayTriggerReadAhead(position: number, length: number): boolean {
    return this.hasReadLater && !this.residency.covers(position, length);
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    if (!this.parts.isShared) return readEachRange(this, ranges, waiter);
    return readJoined(ranges, SERVER_GAP_BYTES, waiter, (spans, joined) => readEachRange(this, spans, joined));
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const descriptor = this.descriptor;
    if (descriptor === null || this.gated || this.owner.failure !== null || this.isAtUnsyncedLimit)
      return this.park('write', offset, data.byteLength, data, waiter);
    return this.put(descriptor, offset, data, waiter);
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
    if (!this.parts.mayBlock) return this.createLater(offset, data, waiter);
    let fd: number;
    try {
      fd = createFile(this);
    } catch (error) {
      return refuse(waiter, this.creationError(error));
    }
    return this.putFirst(fd, offset, data, waiter);
  }

  createRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    return createThenWrite(this, ranges, waiter);
  }

  private createLater(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    this.gated = true;
    this.owner.operationStarted();
    createFileLater(this).then(
      (fd) => {
        this.gated = false;
        this.putFirst(fd, offset, data, waiter);
        this.owner.operationEnded();
        // The write may have closed the gate again, to extend the file.
        if (!this.gated) this.openGate();
      },
      (error: unknown) => this.finish(waiter, this.creationError(error)),
    );
    return false;
  }

  private creationError(error: unknown): ArchipelagoError {
    return isSystemError(error, 'EEXIST') ? objectExists(this.generation, this.index) : this.failed('creating', error);
  }

  private putFirst(fd: number, offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const descriptor = new Descriptor(fd, this.parts);
    this.size = 0;
    this.residency.clear();
    this.skipsAccessTimes = null;
    this.descriptor = descriptor;
    this.owner.created(this);
    this.parts.descriptors.add(this);
    const isDone = this.put(descriptor, offset, data, waiter);
    // Only a second use predicts further use.
    this.recentlyUsed = false;
    return isDone;
  }

  remove(waiter: StoreWaiter): boolean {
    if (this.gated || this.owner.failure !== null) return this.park('remove', 0, 0, ZEROS, waiter);
    const { mayBlock } = this.parts;
    const stale = mayBlock ? this.owner.supersededNow() : null;
    if (stale !== null) return refuse(waiter, stale);
    this.gated = true;
    this.owner.operationStarted();
    this.detach();
    if (mayBlock) this.unlink(waiter);
    else void this.owner.superseded().then((refusal) => (refusal ? this.finish(waiter, refusal) : this.unlink(waiter)));
    return false;
  }

  private unlink(waiter: StoreWaiter): void {
    this.parts.files.unlink(this.path, (error) => {
      const gone = error === null || isSystemError(error, 'ENOENT');
      if (gone) this.owner.removed(this);
      this.finish(waiter, gone ? null : this.failed('removing', error));
    });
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
    try {
      const { fd, sizeBytes } = await fenceFile(this);
      this.detach();
      this.residency.clear();
      this.use(fd, sizeBytes);
      this.owner.fenced(this);
      this.finish(waiter, null);
    } catch (error) {
      this.finish(waiter, await fenceError(this, error));
    }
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

  /** A removed object needs no sync, and neither does a closed one on a file server. */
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
    if (!this.parts.isShared) await unlessGone(syncFile(this.parts.files, this.path));
  }

  /** Writes synchronously if the process may block, and if that is unlikely. */
  private put(descriptor: Descriptor, offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    const length = data.byteLength;
    this.recentlyUsed = true;
    if (this.parts.padsFiles && isScattered(offset, length, this.size))
      return this.extendThenWrite(descriptor, offset, data, waiter);
    const end = offset + length;
    // A partial write to a page that is on disk but not cached makes the kernel read the page first.
    const isPartial = ((offset | length) & PAGE_MASK) !== 0;
    const fills = isPartial && offset < this.size && !this.residency.covers(offset, length);
    if (offset > this.size) this.residency.markHole(this.size, offset);
    if (end > this.size) this.size = end;
    const { reserve, dataFiles, mayBlock } = this.parts;
    const isSlow = length > this.parts.smallBytes || fills || reserve?.isTight;
    if (!isSlow && !mayBlock) {
      const done = this.later(descriptor, 'writing', offset, length, waiter);
      writeSoon(this.parts, dataFiles, descriptor.fd, data, offset, done);
      return false;
    }
    const startedMs = this.parts.clock.nowMs();
    if (isSlow || this.parts.backoff.isSlow(startedMs)) {
      this.pooledWrites ??= new PooledWrites(this.parts, this);
      this.pooledWrites.write(descriptor.fd, data, offset, this.later(descriptor, 'writing', offset, length, waiter));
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

  private extendThenWrite(descriptor: Descriptor, offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    // Both steps count as one transfer, which keeps the descriptor and the owner open between them.
    this.begin(descriptor);
    return this.truncate(descriptor, offset + data.byteLength, {
      storeDone: (error) => {
        const isDone = error !== null || this.put(descriptor, offset, data, waiter);
        this.end(descriptor);
        if (isDone) waiter.storeDone(error);
      },
    });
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
    this.hasReadLater = true;
    this.begin(descriptor);
    readWhole(reader, descriptor.fd, into, present, offset, (error, count) => {
      this.end(descriptor);
      if (error !== null) return this.transferFailed(descriptor, 'reading', error, waiter);
      if (count < present && this.owner.lengths !== undefined) {
        // The file has shrunk since it was opened, by a healing or by damage. Its length may be on record by now.
        if (this.descriptor === descriptor) this.size = Math.min(this.size, offset + count);
        this.recordedLength = UNKNOWN_LENGTH;
        if (this.read(offset, into, waiter)) waiter.storeDone(null);
        return;
      }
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
      if (error !== null) return this.transferFailed(descriptor, what, error, waiter);
      this.residency.mark(offset, length);
      waiter.storeDone(this.owner.syncFailure);
    };
  }

  /**
   * Sets the file's size, which zeroes and frees everything from `offset` on. The gate is closed, because no other
   * operation may extend the file meanwhile.
   */
  private truncate(descriptor: Descriptor, offset: number, waiter: StoreWaiter): boolean {
    this.gated = true;
    this.begin(descriptor);
    this.parts.files.ftruncate(descriptor.fd, offset, (error) => {
      this.end(descriptor);
      if (error === null) {
        this.size = offset;
        this.pooledWrites?.truncated();
        this.recordChange();
        waiter.storeDone(this.owner.syncFailure);
      } else this.transferFailed(descriptor, 'truncating', error, waiter);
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

  /**
   * A file server can invalidate a descriptor, typically because another host has replaced or removed the file. The
   * error then names that cause, and the next operation opens the file again.
   */
  private transferFailed(descriptor: Descriptor, what: string, error: unknown, waiter: StoreWaiter): void {
    const failure = this.failed(what, error);
    if (!this.parts.isShared || failure.code !== 'io-error') {
      waiter.storeDone(failure);
      return;
    }
    if (this.descriptor === descriptor && isSystemError(error, 'ESTALE', 'EBADF')) this.detach();
    void causeOnServer(this).then((cause) => waiter.storeDone(cause ?? failure));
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
    const fd = this.descriptor === null && this.wasEvicted ? reopenFile(this) : null;
    return fd !== null && this.attach(fd) === null;
  }

  private open(): void {
    this.gated = true;
    if (!this.parts.mayBlock) {
      // Writes through a descriptor that has gone stale may still extend the file.
      const pendingSize = this.transfers > 0 ? this.size : 0;
      openFileLater(this).then(
        ({ fd, sizeBytes }) => {
          this.use(fd, Math.max(sizeBytes, pendingSize));
          this.openGate();
        },
        (error: unknown) => this.openFailed(error),
      );
      return;
    }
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
      // fstat on an open file does not block.
      this.size = this.parts.files.fstatSync(fd).size;
    } catch (error) {
      refusal = this.failed('opening', error);
    }
    refusal ??= this.owner.supersededNow();
    if (refusal !== null) {
      descriptor.retire();
      return refusal;
    }
    this.skipsAccessTimes = null;
    this.descriptor = descriptor;
    this.parts.descriptors.add(this);
    return null;
  }

  private use(fd: number, sizeBytes: number): void {
    this.size = sizeBytes;
    this.skipsAccessTimes = null;
    this.descriptor = new Descriptor(fd, this.parts);
    this.parts.descriptors.add(this);
  }

  private openFailed(error: unknown): void {
    const failure = isSystemError(error, 'ENOENT')
      ? objectMissing(this.generation, this.index)
      : this.failed('opening', error);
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
