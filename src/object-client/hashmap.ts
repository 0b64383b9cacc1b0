/** Pithos' hashmaps: content as the SHA-256 hashes of its blocks, each without its trailing zeros. */
import { hash } from 'node:crypto';
import { isZero } from '../base/index.ts';

export const BLOCK_BYTES = 4 << 20;
export const PAGE_BYTES = 4096;
/** The hash of a block of zeros, whatever its length. */
export const ZERO_HASH = hash('sha256', '');

export interface Hashmap {
  readonly bytes: number;
  readonly hashes: readonly string[];
}

export const countBlocks = (bytes: number): number => Math.ceil(bytes / BLOCK_BYTES);

/** Returns the length of one block of content that has `bytes` in total. */
export const blockLength = (bytes: number, index: number): number => Math.min(BLOCK_BYTES, bytes - index * BLOCK_BYTES);

export function trimZeros(block: Uint8Array): Uint8Array {
  if (isZero(block)) return block.subarray(0, 0);
  let end = block.byteLength;
  while (end > PAGE_BYTES && isZero(block.subarray(end - PAGE_BYTES, end))) end -= PAGE_BYTES;
  while (block[end - 1] === 0) end--;
  return block.subarray(0, end);
}

export const hashBlock = (block: Uint8Array): string => hash('sha256', trimZeros(block));

/** Returns the root of a binary tree over the hashes, which is padded with zeros to a power of two. */
export function merkleHash(hashes: readonly string[]): string {
  if (hashes.length === 0) return ZERO_HASH;
  const join = (left: string, right: string) => hash('sha256', Buffer.from(left + right, 'hex'));
  let level = hashes;
  for (let padding = '0'.repeat(64); level.length > 1; padding = join(padding, padding)) {
    const parents: string[] = [];
    for (let index = 0; index < level.length; index += 2)
      parents.push(join(level[index]!, level[index + 1] ?? padding));
    level = parents;
  }
  return level[0]!;
}

export function isSameContent(a: Hashmap, b: Hashmap): boolean {
  return a.bytes === b.bytes && a.hashes.every((each, index) => each === b.hashes[index]);
}

/** Returns the indexes of the blocks with each hash, without blocks of zeros. */
export function indexBlocks({ hashes }: Hashmap): Map<string, number[]> {
  const indexes = Map.groupBy(hashes.keys(), (index) => hashes[index]!);
  indexes.delete(ZERO_HASH);
  return indexes;
}
