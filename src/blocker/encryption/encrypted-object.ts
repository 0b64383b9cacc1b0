/**
 * A block object whose driver sees only ciphertext. Reads may have any range, and changes must have whole sectors.
 *
 * Invariants: the caller's data is never encrypted in place, because it may be sent again. A read is decrypted only
 * after the driver has completed it, so the caches below hold ciphertext.
 */
import { ArchipelagoError, BufferPool, EMPTY, type Generation, SECTOR_BYTES } from '../../base/index.ts';
import { refuse } from '../errors.ts';
import { forEachRange } from '../ranges.ts';
import type { BlockObject, ObjectRange, StoreWaiter, WritableBlockObject } from '../store.ts';
import { decryptSectors, encryptSectors, isSectorAligned, type ObjectKey } from './xts.ts';

const buffers = new BufferPool();

/** Runs a last step before the caller learns of the result, whether the operation ends at once or later. */
class Completion implements StoreWaiter {
  readonly isScan: boolean | undefined;
  private readonly caller: StoreWaiter;
  private readonly finish: (hasSucceeded: boolean) => void;

  constructor(caller: StoreWaiter, finish: (hasSucceeded: boolean) => void) {
    this.isScan = caller.isScan;
    this.caller = caller;
    this.finish = finish;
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
}

export class EncryptedObject<Stored extends BlockObject = BlockObject> implements BlockObject, ObjectKey {
  readonly generation: Generation;
  readonly index: number;
  protected readonly stored: Stored;
  // Unlike a `private` field, this appears in no log.
  readonly #key: Uint8Array;

  constructor(stored: Stored, key: Uint8Array) {
    this.generation = stored.generation;
    this.index = stored.index;
    this.stored = stored;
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
    const completion = new Completion(waiter, (hasSucceeded) => {
      if (hasSucceeded) decryptSectors(this, offset, into);
    });
    return completion.started(this.stored.read(offset, into, completion));
  }

  readRanges(ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    if (!ranges.every(hasWholeSectors))
      return forEachRange(ranges, waiter, ({ offset, bytes }, each) => this.read(offset, bytes, each));
    const completion = new Completion(waiter, (hasSucceeded) => {
      if (hasSucceeded) for (const { offset, bytes } of ranges) decryptSectors(this, offset, bytes);
    });
    return completion.started(this.stored.readRanges(ranges, completion));
  }

  private readSurroundingSectors(offset: number, into: Uint8Array, waiter: StoreWaiter): boolean {
    const skipped = offset % SECTOR_BYTES;
    const sectors = buffers.take(Math.ceil((skipped + into.length) / SECTOR_BYTES) * SECTOR_BYTES);
    const completion = new Completion(waiter, (hasSucceeded) => {
      if (hasSucceeded) into.set(sectors.subarray(skipped, skipped + into.length));
      buffers.release(sectors);
    });
    return completion.started(this.read(offset - skipped, sectors, completion));
  }
}

export class WritableEncryptedObject extends EncryptedObject<WritableBlockObject> implements WritableBlockObject {
  create(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    return this.change('create', offset, data, waiter);
  }

  write(offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    return this.change('write', offset, data, waiter);
  }

  createRanges(plain: readonly ObjectRange[], waiter: StoreWaiter): boolean {
    if (!plain.every(hasWholeSectors)) return refuseUnaligned(waiter);
    const ranges = plain.map(({ offset, bytes }) => ({ offset, bytes: this.encrypt(offset, bytes) }));
    const completion = new Completion(waiter, () => {
      for (const { bytes } of ranges) buffers.release(bytes);
    });
    return completion.started(this.stored.createRanges(ranges, completion));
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

  private change(method: 'create' | 'write', offset: number, data: Uint8Array, waiter: StoreWaiter): boolean {
    if (!isSectorAligned(offset, data.length)) return refuseUnaligned(waiter);
    const ciphertext = this.encrypt(offset, data);
    const completion = new Completion(waiter, () => buffers.release(ciphertext));
    return completion.started(this.stored[method](offset, ciphertext, completion));
  }

  private encrypt(offset: number, data: Uint8Array): Uint8Array {
    const ciphertext = data.length === 0 ? EMPTY : buffers.take(data.length);
    encryptSectors(this, offset, data, ciphertext);
    return ciphertext;
  }
}

const hasWholeSectors = ({ offset, bytes }: ObjectRange) => isSectorAligned(offset, bytes.length);

/** A part of a sector would need a read first, and two such writes at once would lose one. */
function refuseUnaligned(waiter: StoreWaiter): false {
  const message = `an encrypted store changes only whole sectors of ${SECTOR_BYTES} bytes`;
  return refuse(waiter, new ArchipelagoError('invalid-argument', message));
}
