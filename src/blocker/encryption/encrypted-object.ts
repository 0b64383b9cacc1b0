/**
 * A block object whose driver sees only ciphertext. Reads may have any range, and changes must have whole sectors.
 *
 * Invariants: the caller's data is never encrypted in place, because it may be sent again. A read is decrypted only
 * after the driver has completed it, so the caches below hold ciphertext.
 */
import { ArchipelagoError, BufferPool, EMPTY, type Generation, SECTOR_BYTES } from '../../base/index.ts';
import { refuse } from '../errors.ts';
import { measureRanges, readEachRange } from '../ranges.ts';
import type { BlockObject, ObjectRange, StoreWaiter, WritableBlockObject } from '../store.ts';
import { isSectorAligned, type ObjectKey, roundUpToSectors, type SectorCipher } from './xts.ts';

const buffers = new BufferPool();

/** Runs a last step before the caller gets the result, whether the operation ends at once or later. */
abstract class Completion implements StoreWaiter {
  private readonly caller: StoreWaiter;

  constructor(caller: StoreWaiter) {
    this.caller = caller;
  }

  get isScan(): boolean | undefined {
    return this.caller.isScan;
  }

  /** Takes and returns the result of the call that has started the operation. */
  started(isDone: boolean): boolean {
    if (isDone) this.finish(true);
    return isDone;
  }

  storeDone(error: ArchipelagoError | null): void {
    this.finish(error === null);
    this.caller.storeDone(error);
  }

  protected abstract finish(hasSucceeded: boolean): void;
}

class Read extends Completion {
  private readonly object: EncryptedObject;
  private readonly offset: number;
  private readonly bytes: Uint8Array;

  constructor(caller: StoreWaiter, object: EncryptedObject, offset: number, bytes: Uint8Array) {
    super(caller);
    this.object = object;
    this.offset = offset;
    this.bytes = bytes;
  }

  protected finish(hasSucceeded: boolean): void {
    if (hasSucceeded) this.object.decrypt(this.offset, this.bytes);
  }
}

class RangesRead extends Completion {
  private readonly object: EncryptedObject;
  private readonly ranges: readonly ObjectRange[];

  constructor(caller: StoreWaiter, object: EncryptedObject, ranges: readonly ObjectRange[]) {
    super(caller);
    this.object = object;
    this.ranges = ranges;
  }

  protected finish(hasSucceeded: boolean): void {
    if (hasSucceeded) for (const { offset, bytes } of this.ranges) this.object.decrypt(offset, bytes);
  }
}

/** Reads the sectors around an unaligned range, which starts `skipped` bytes into the first one. */
class WidenedRead extends Completion {
  readonly sectors: Uint8Array;
  private readonly skipped: number;
  private readonly into: Uint8Array;

  constructor(caller: StoreWaiter, skipped: number, into: Uint8Array) {
    super(caller);
    this.sectors = buffers.take(roundUpToSectors(skipped + into.length));
    this.skipped = skipped;
    this.into = into;
  }

  protected finish(hasSucceeded: boolean): void {
    if (hasSucceeded) this.into.set(this.sectors.subarray(this.skipped, this.skipped + this.into.length));
    buffers.release(this.sectors);
  }
}

class Write extends Completion {
  readonly ciphertext: Uint8Array;

  constructor(caller: StoreWaiter, ciphertext: Uint8Array) {
    super(caller);
    this.ciphertext = ciphertext;
  }

  protected finish(): void {
    buffers.release(this.ciphertext);
  }
}

export class EncryptedObject<Stored extends BlockObject = BlockObject> implements BlockObject, ObjectKey {
  readonly generation: Generation;
  readonly index: number;
  protected readonly stored: Stored;
  protected readonly cipher: SectorCipher;
  // Unlike a `private` field, this appears in no log.
  readonly #key: Uint8Array;

  constructor(stored: Stored, key: Uint8Array, cipher: SectorCipher) {
    this.generation = stored.generation;
    this.index = stored.index;
    this.stored = stored;
    this.cipher = cipher;
    this.#key = key;
  }

  get key(): Uint8Array {
    return this.#key;
  }

  release(): void {
    this.stored.release();
  }

  read(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    if (into.length === 0) return this.stored.read(offset, into, waiter);
    if (!isSectorAligned(offset, into.length)) return this.readSurroundingSectors(offset, into, waiter);
    const read = new Read(waiter, this, offset, into);
    return read.started(this.stored.read(offset, into, read));
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    if (!ranges.every(hasWholeSectors)) return readEachRange(this, ranges, waiter);
    const read = new RangesRead(waiter, this, ranges);
    return read.started(this.stored.readRanges(ranges, read));
  }

  decrypt(offset: number, bytes: Uint8Array): void {
    this.cipher.decryptSectors(this, offset, bytes);
  }

  private readSurroundingSectors(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    const skipped = offset % SECTOR_BYTES;
    const read = new WidenedRead(waiter, skipped, into);
    return read.started(this.read(offset - skipped, read.sectors, read));
  }
}

export class WritableEncryptedObject extends EncryptedObject<WritableBlockObject> implements WritableBlockObject {
  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    if (!isSectorAligned(offset, data.length)) return refuseUnaligned(waiter);
    const write = this.encrypt(offset, data, waiter);
    return write.started(this.stored.create(offset, write.ciphertext, write));
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    if (!isSectorAligned(offset, data.length)) return refuseUnaligned(waiter);
    const write = this.encrypt(offset, data, waiter);
    return write.started(this.stored.write(offset, write.ciphertext, write));
  }

  createRanges(plain: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    if (!plain.every(hasWholeSectors)) return refuseUnaligned(waiter);
    const write = new Write(waiter, buffers.take(measureRanges(plain)));
    const ranges: ObjectRange[] = [];
    let end = 0;
    for (const { offset, bytes } of plain) {
      const ciphertext = write.ciphertext.subarray(end, end + bytes.length);
      this.cipher.encryptSectors(this, offset, bytes, ciphertext);
      ranges.push({ offset, bytes: ciphertext });
      end += bytes.length;
    }
    return write.started(this.stored.createRanges(ranges, write));
  }

  zero(offset: number, length: number, waiter: StoreWaiter): boolean {
    return isSectorAligned(offset, length) ? this.stored.zero(offset, length, waiter) : refuseUnaligned(waiter);
  }

  remove(waiter: StoreWaiter): boolean {
    return this.stored.remove(waiter);
  }

  fence(waiter: StoreWaiter): boolean {
    return this.stored.fence(waiter);
  }

  private encrypt(offset: number, data: Uint8Array, waiter: StoreWaiter): Write {
    const ciphertext = data.length === 0 ? EMPTY : buffers.take(data.length);
    this.cipher.encryptSectors(this, offset, data, ciphertext);
    return new Write(waiter, ciphertext);
  }
}

const hasWholeSectors = ({ offset, bytes }: ObjectRange) => isSectorAligned(offset, bytes.length);

/** A part of a sector would need a read first, and two such writes at once would lose one. */
function refuseUnaligned(waiter: StoreWaiter): false {
  const message = `an encrypted store changes only whole sectors of ${SECTOR_BYTES} bytes`;
  return refuse(waiter, new ArchipelagoError('invalid-argument', message));
}
