/**
 * The encryption of block objects: AES-256-XTS in data units of 4 KiB. This portable version is the reference for
 * `native/xts.c`, and its fallback.
 *
 * Terms: a sector has 512 bytes. The tweak of a unit is its number in the object and then the object's index, each in
 * 64 little-endian bits. A hole is a stored sector of zeros.
 *
 * Invariants: the ciphertext of a sector depends only on the key, its position and its plaintext, so a write of one
 * sector needs no read. A hole decrypts to zeros, so zeros have two encodings: a hole, and their ciphertext.
 */
import { createCipheriv, createDecipheriv } from 'node:crypto';
import { assert, isZero, SECTOR_BYTES } from '../../base/index.ts';

const UNIT_BYTES = 4096;

/** The key of an object's generation, and the object's index. */
export interface ObjectKey {
  readonly key: Uint8Array;
  readonly index: number;
}

/** Both functions take whole sectors, which start at `offset` of the object. */
export interface SectorCipher {
  /** `into` has the length of `plaintext`, and may be the same buffer. */
  encryptSectors(object: ObjectKey, offset: number, plaintext: Uint8Array, into: Uint8Array): void;
  /** Decrypts in place. */
  decryptSectors(object: ObjectKey, offset: number, bytes: Uint8Array): void;
}

export const portableCipher: SectorCipher = { encryptSectors, decryptSectors };

export const isSectorAligned = (offset: number, length: number) =>
  offset % SECTOR_BYTES === 0 && length % SECTOR_BYTES === 0;

export const roundUpToSectors = (length: number) => Math.ceil(length / SECTOR_BYTES) * SECTOR_BYTES;

function encryptSectors(object: ObjectKey, offset: number, plaintext: Uint8Array, into: Uint8Array): void {
  forEachUnit(object, offset, plaintext, (tweak, start, end, skipped) => {
    const cipher = createCipheriv('aes-256-xts', object.key, tweak);
    into.set(transform(cipher, plaintext.subarray(start, end), skipped), start);
  });
}

function decryptSectors(object: ObjectKey, offset: number, bytes: Uint8Array): void {
  forEachUnit(object, offset, bytes, (tweak, start, end, skipped) => {
    const part = bytes.subarray(start, end);
    if (isZero(part)) return;
    const plaintext = transform(createDecipheriv('aes-256-xts', object.key, tweak), part, skipped);
    for (let at = 0; at < part.length; at += SECTOR_BYTES) {
      const isHole = part[at] === 0 && isZero(part.subarray(at, at + SECTOR_BYTES));
      if (!isHole) part.set(plaintext.subarray(at, at + SECTOR_BYTES), at);
    }
  });
}

/** Visits the part of `bytes` in each unit. `skipped` is the number of bytes of the unit before that part. */
function forEachUnit(
  { index }: ObjectKey,
  offset: number,
  { length }: Uint8Array,
  visit: (tweak: Buffer, start: number, end: number, skipped: number) => void,
): void {
  assert(isSectorAligned(offset, length), 'the cipher takes whole sectors');
  const tweak = Buffer.alloc(16);
  tweak.writeBigUInt64LE(BigInt(index), 8);
  for (let start = 0; start < length; ) {
    const skipped = (offset + start) % UNIT_BYTES;
    const end = Math.min(length, start + UNIT_BYTES - skipped);
    tweak.writeUIntLE(Math.floor((offset + start) / UNIT_BYTES), 0, 6);
    visit(tweak, start, end, skipped);
    start = end;
  }
}

/** XTS transforms each 16 bytes of a unit independently, so any bytes can stand in for the skipped ones. */
function transform(cipher: { update(input: Uint8Array): Buffer }, part: Uint8Array, skipped: number): Uint8Array {
  if (skipped === 0) return cipher.update(part);
  return cipher.update(Buffer.concat([Buffer.alloc(skipped), part])).subarray(skipped);
}
