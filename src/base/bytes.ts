/** Fixed-width big-endian integers and checksums for all disk and wire formats. */
import { assert } from './assert.ts';
import { assertCounter } from './ids.ts';

/** Every command loads this file, and few of them need zlib or crypto. Neither is read from a file. */
let zlib: typeof import('node:zlib') | undefined;

export const EMPTY: Uint8Array = new Uint8Array(0);

const TWO_TO_32 = 0x1_0000_0000;
const ZEROS = new Uint8Array(1 << 18);

/** Returns the unsigned CRC-32 (ISO-HDLC) of `bytes`, or of a string's UTF-8, continued from `seed`. */
export function crc32(bytes: Uint8Array | string, seed = 0): number {
  zlib ??= process.getBuiltinModule('node:zlib');
  return zlib.crc32(bytes, seed);
}

export function sha256(data: string | Uint8Array, encoding: 'hex' | 'base64url'): string {
  return process.getBuiltinModule('node:crypto').hash('sha256', data, encoding);
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Reads a 64-bit counter. A value above 2^53 - 1 fails an assertion, so the caller must verify the checksum first. */
export function readCounter(view: DataView, offset: number): number {
  const value = view.getUint32(offset) * TWO_TO_32 + view.getUint32(offset + 4);
  assertCounter(value, 'stored counter');
  return value;
}

export function writeCounter(view: DataView, offset: number, value: number): void {
  assertCounter(value, 'counter to store');
  view.setUint32(offset, Math.floor(value / TWO_TO_32));
  view.setUint32(offset + 4, value % TWO_TO_32);
}

/** Formats a counter as 16 hex digits, so that names sort in numeric order. */
export function hex16(value: number): string {
  assertCounter(value, 'counter to print');
  return value.toString(16).padStart(16, '0');
}

/** Copies chunks into one buffer. Not for the data path. */
export function concatBytes(chunks: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const chunk of chunks) length += chunk.byteLength;
  const joined = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    joined.set(chunk, at);
    at += chunk.byteLength;
  }
  assert(at === length, 'concatenation filled its buffer');
  return joined;
}

/** Returns true if all bytes are zero. It returns early if one of the first bytes is not. */
export function isZero(data: Uint8Array): boolean {
  if (data.byteLength > 0 && data[0] !== 0) return false;
  for (let at = 0; at < data.byteLength; at += ZEROS.byteLength) {
    const piece = data.subarray(at, at + ZEROS.byteLength);
    if (Buffer.compare(piece, ZEROS.subarray(0, piece.byteLength)) !== 0) return false;
  }
  return true;
}

/** Allocates page-aligned memory, as direct I/O requires. V8 gives only a resizable buffer its own memory mapping. */
export function pageAlignedBytes(
  length: number,
  Memory: typeof ArrayBuffer | typeof SharedArrayBuffer = ArrayBuffer,
): Uint8Array {
  return new Uint8Array(new Memory(length, { maxByteLength: length }), 0, length);
}

/** Returns true if the bytes are a whole allocation of `pageAlignedBytes`. */
export function isPageAligned({ buffer, byteLength }: Uint8Array): boolean {
  return (buffer instanceof SharedArrayBuffer ? buffer.growable : buffer.resizable) && byteLength === buffer.byteLength;
}
