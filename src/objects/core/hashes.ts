/** Block hashes and Merkle hashes as Pithos defines them, and the checksums that verify reads. */
import { createCipheriv, createHash, createSecretKey, hash } from 'node:crypto';
import { isZero } from '../../base/index.ts';
import { CHECKSUM_BYTES, type Piece, ZERO_HASH } from './pieces.ts';

/** The stored part of a GMAC. Its key and nonce are constants, because it detects damage and authenticates nothing. */
const TAG_BYTES = 8;
const TAG_KEY = createSecretKey(Buffer.alloc(16));
const TAG_NONCE = Buffer.alloc(12);
/** Zeros are skipped in steps of this size, then byte by byte. */
const ZERO_STEP_BYTES = 4096;

export function withoutTrailingZeros(bytes: Uint8Array): Uint8Array {
  let end = bytes.byteLength;
  while (end >= ZERO_STEP_BYTES && bytes[end - 1] === 0 && isZero(bytes.subarray(end - ZERO_STEP_BYTES, end)))
    end -= ZERO_STEP_BYTES;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return bytes.subarray(0, end);
}

/** Returns the SHA-256 of a block without its trailing zeros, in hex. */
export const blockHash = (bytes: Uint8Array): string => hash('sha256', withoutTrailingZeros(bytes));

/** Node computes a GMAC several times faster than a CRC-32, which would bound the throughput of downloads. */
function checksumAt(bytes: Uint8Array, at: number): Buffer {
  const gmac = createCipheriv('aes-128-gcm', TAG_KEY, TAG_NONCE, { authTagLength: TAG_BYTES });
  gmac.setAAD(bytes.subarray(at, at + CHECKSUM_BYTES)).final();
  return gmac.getAuthTag();
}

/** Returns the value of `Piece.checksums`. */
export function checksumsOf(bytes: Uint8Array): string {
  const checksums: Buffer[] = [];
  for (let at = 0; at < bytes.byteLength; at += CHECKSUM_BYTES) checksums.push(checksumAt(bytes, at));
  return Buffer.concat(checksums).toString('base64');
}

export type BlockDigest = Pick<Piece, 'sha256' | 'checksums'>;

export function digestOf(bytes: Uint8Array, isHashed: boolean): BlockDigest {
  return { sha256: isHashed ? blockHash(bytes) : null, checksums: checksumsOf(bytes) };
}

/** The number of bytes in the checksums of a piece with data. */
export const checksumsLength = (pieceLength: number): number => TAG_BYTES * Math.ceil(pieceLength / CHECKSUM_BYTES);

/**
 * `bytes` are whole checksum units of a piece, from `offset` on. Returns the offset of the first unit that differs from
 * its checksum, or null.
 */
export function findMismatch(checksums: string, offset: number, bytes: Uint8Array): number | null {
  const expected = Buffer.from(checksums, 'base64');
  for (let at = 0; at < bytes.byteLength; at += CHECKSUM_BYTES) {
    const start = checksumsLength(offset + at);
    if (checksumAt(bytes, at).compare(expected, start, start + TAG_BYTES) !== 0) return offset + at;
  }
  return null;
}

/** The root of a binary tree over block hashes, padded with zero leaves. Its memory is logarithmic in their number. */
export class MerkleHash {
  /** The root of a complete subtree of each height that waits for its right sibling. */
  private readonly waiting: (Buffer | null)[] = [];

  private leaves = 0;

  /** Adds `count` equal leaves, with a number of hash operations that is logarithmic in `count`. */
  add(sha256: string, count = 1): void {
    const subtrees: Buffer[] = [Buffer.from(sha256, 'hex')];
    for (const end = this.leaves + count; this.leaves < end; ) {
      let height = 0;
      while (this.leaves % 2 ** (height + 1) === 0 && this.leaves + 2 ** (height + 1) <= end) {
        subtrees[height + 1] ??= parentOf(subtrees[height]!, subtrees[height]!);
        height++;
      }
      this.addSubtree(subtrees[height]!, height);
    }
  }

  private addSubtree(root: Buffer, rootHeight: number): void {
    let [node, height] = [root, rootHeight];
    this.leaves += 2 ** height;
    while (this.waiting.length < height) this.waiting.push(null);
    for (let left = this.waiting[height]; left; left = this.waiting[++height]) {
      node = parentOf(left, node);
      this.waiting[height] = null;
    }
    this.waiting[height] = node;
  }

  digest(): string {
    let node: Buffer | null = null;
    let padding: Buffer = Buffer.alloc(32);
    for (const [height, left] of this.waiting.entries()) {
      if (node === null && height === this.waiting.length - 1) return left!.toString('hex');
      if (left !== null) node = parentOf(left, node ?? padding);
      else if (node !== null) node = parentOf(node, padding);
      padding = parentOf(padding, padding);
    }
    return node?.toString('hex') ?? ZERO_HASH;
  }
}

const parentOf = (left: Buffer, right: Buffer): Buffer => createHash('sha256').update(left).update(right).digest();
