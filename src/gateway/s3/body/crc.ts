/**
 * The CRCs of S3. All three are bit-reflected, and start and end with all bits inverted. Node has only CRC32. The other
 * two process 16 or 8 bytes a step with one table for each byte position ("slicing").
 */
import { crc32 } from 'node:zlib';

export interface Hasher {
  update(bytes: Uint8Array): unknown;
  digest(): Buffer;
}

export interface CrcParameters {
  readonly bits: 32 | 64;
  /** Reflected: the highest bit is the coefficient of x^0. */
  readonly polynomial: bigint;
}

export const CRCS = {
  CRC32: { bits: 32, polynomial: 0xedb88320n },
  CRC32C: { bits: 32, polynomial: 0x82f63b78n },
  CRC64NVME: { bits: 64, polynomial: 0x9a6c9329ac4bc9b5n },
} as const satisfies Record<string, CrcParameters>;

const timesX = (value: bigint, polynomial: bigint) => (value & 1n ? (value >> 1n) ^ polynomial : value >> 1n);

/** Returns 32 bits, from bit `shift` on, of each table entry. Entry `256 * n + b` is byte `b` before `n` zero bytes. */
function slicingTable({ polynomial }: CrcParameters, slices: number, shift: bigint): Int32Array {
  const table = new Int32Array(256 * slices);
  for (let bit = 1; bit < 256; bit <<= 1) {
    let value = BigInt(bit);
    for (let start = 0; start < table.length; start += 256) {
      for (let step = 0; step < 8; step++) value = timesX(value, polynomial);
      const entry = Number(BigInt.asIntN(32, value >> shift));
      // A CRC is linear, so the single bits determine all other entries.
      for (let lower = 0; lower < bit; lower++) table[start + bit + lower] = entry ^ table[start + lower]!;
    }
  }
  return table;
}

const CASTAGNOLI = slicingTable(CRCS.CRC32C, 16, 0n);
const NVME_LOW = slicingTable(CRCS.CRC64NVME, 8, 0n);
const NVME_HIGH = slicingTable(CRCS.CRC64NVME, 8, 32n);

/** Returns the contribution of a little-endian word that `following` more bytes follow in this step. */
function slice(table: Int32Array, word: number, following: number): number {
  const start = following << 8;
  return (
    table[start + 768 + (word & 255)]! ^
    table[start + 512 + ((word >>> 8) & 255)]! ^
    table[start + 256 + ((word >>> 16) & 255)]! ^
    table[start + (word >>> 24)]!
  );
}

function bigEndian(...words: number[]): Buffer {
  const bytes = Buffer.allocUnsafe(4 * words.length);
  for (const [index, word] of words.entries()) bytes.writeInt32BE(word | 0, 4 * index);
  return bytes;
}

export class Crc32 implements Hasher {
  private crc = 0;

  update(bytes: Uint8Array): void {
    // For an empty array without memory, zlib returns the initial value instead of the given one.
    if (bytes.byteLength > 0) this.crc = crc32(bytes, this.crc);
  }

  digest(): Buffer {
    return bigEndian(this.crc);
  }
}

export class Crc32c implements Hasher {
  private crc = -1;

  update(bytes: Uint8Array): void {
    const length = bytes.byteLength;
    const view = new DataView(bytes.buffer, bytes.byteOffset, length);
    let { crc } = this;
    let at = 0;
    for (; at + 16 <= length; at += 16) {
      crc =
        slice(CASTAGNOLI, view.getInt32(at + 4, true), 8) ^
        slice(CASTAGNOLI, view.getInt32(at + 8, true), 4) ^
        slice(CASTAGNOLI, view.getInt32(at + 12, true), 0) ^
        slice(CASTAGNOLI, view.getInt32(at, true) ^ crc, 12);
    }
    for (; at < length; at++) crc = (crc >>> 8) ^ CASTAGNOLI[(crc ^ bytes[at]!) & 255]!;
    this.crc = crc;
  }

  digest(): Buffer {
    return bigEndian(~this.crc);
  }
}

export class Crc64Nvme implements Hasher {
  private low = -1;
  private high = -1;

  update(bytes: Uint8Array): void {
    const length = bytes.byteLength;
    const view = new DataView(bytes.buffer, bytes.byteOffset, length);
    let { low, high } = this;
    let at = 0;
    for (; at + 8 <= length; at += 8) {
      const first = view.getInt32(at, true) ^ low;
      const second = view.getInt32(at + 4, true) ^ high;
      low = slice(NVME_LOW, first, 4) ^ slice(NVME_LOW, second, 0);
      high = slice(NVME_HIGH, first, 4) ^ slice(NVME_HIGH, second, 0);
    }
    for (; at < length; at++) {
      const index = (low ^ bytes[at]!) & 255;
      low = ((low >>> 8) | (high << 24)) ^ NVME_LOW[index]!;
      high = (high >>> 8) ^ NVME_HIGH[index]!;
    }
    this.low = low;
    this.high = high;
  }

  digest(): Buffer {
    return bigEndian(~this.high, ~this.low);
  }
}

/** Multiplies two polynomials modulo that of the CRC. */
function multiply({ bits, polynomial }: CrcParameters, left: bigint, right: bigint): bigint {
  let product = 0n;
  let term = right;
  for (let bit = 1n << BigInt(bits - 1); bit > 0n; bit >>= 1n) {
    if (left & bit) product ^= term;
    term = timesX(term, polynomial);
  }
  return product;
}

/** Returns the CRC of the concatenated parts. Appending `n` bytes multiplies the CRC so far by x^(8n). */
export function concatenate(parameters: CrcParameters, parts: readonly { crc: bigint; bytes: number }[]): bigint {
  const one = 1n << BigInt(parameters.bits - 1);
  /** Entry `i` is the factor for 2^i bytes. */
  const squares = [one >> 8n];
  const factors = new Map<number, bigint>();
  const factorFor = (bytes: number) => {
    let factor = one;
    for (let rest = bytes, index = 0; rest > 0; rest = Math.floor(rest / 2), index++) {
      squares[index] ??= multiply(parameters, squares[index - 1]!, squares[index - 1]!);
      if (rest % 2 === 1) factor = multiply(parameters, factor, squares[index]!);
    }
    factors.set(bytes, factor);
    return factor;
  };
  return parts.reduce(
    (whole, { crc, bytes }) => multiply(parameters, whole, factors.get(bytes) ?? factorFor(bytes)) ^ crc,
    0n,
  );
}
