/** A Bloom filter over the keys of a page. It has no false negatives, and a false positive rate below 1%. */
import type { ByteString } from './byte-string.ts';

const BITS_PER_KEY = 12;
const PROBES = 5;
const FNV_BASIS = 0x811c9dc5 | 0;
const FNV_PRIME = 0x01000193;
const GOLDEN = 0x9e3779b1;

export class BloomFilter {
  private readonly bits: Uint8Array;
  /** The number of keys that can still be added at that rate. */
  spareKeys: number;

  constructor(keys: number) {
    this.bits = new Uint8Array(Math.ceil((keys * BITS_PER_KEY) / 8));
    this.spareKeys = keys;
  }

  add(hash: number): void {
    this.spareKeys--;
    for (let probe = 0; probe < PROBES; probe++) {
      const bit = this.bitOf(hash, probe);
      this.bits[bit >> 3]! |= 1 << (bit & 7);
    }
  }

  mayHave(hash: number): boolean {
    for (let probe = 0; probe < PROBES; probe++) {
      const bit = this.bitOf(hash, probe);
      if ((this.bits[bit >> 3]! & (1 << (bit & 7))) === 0) return false;
    }
    return true;
  }

  private bitOf(hash: number, probe: number): number {
    const mixed = Math.imul(hash + Math.imul(probe, GOLDEN), GOLDEN);
    return (Math.imul(mixed ^ (mixed >>> 15), GOLDEN) >>> 8) % (8 * this.bits.length);
  }
}

/** Computes FNV-1a. `before` is the hash of the preceding bytes. */
export function hashOf(bytes: ByteString, before = FNV_BASIS): number {
  let hash = before;
  for (let at = 0; at < bytes.length; at++) hash = Math.imul(hash ^ bytes.charCodeAt(at), FNV_PRIME);
  return hash;
}

/** Like `hashOf`, for the bytes from `start` (inclusive) to `end` (exclusive). */
export function hashOfRange(bytes: Uint8Array, start: number, end: number, before: number): number {
  let hash = before;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, FNV_PRIME);
  return hash;
}
