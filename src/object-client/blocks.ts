/** Pithos' hashmaps: content as the SHA-256 hashes of its blocks, each without its trailing zeros. */

export const BLOCK_BYTES = 4 << 20;
export const PAGE_BYTES = 4096;
/** The hash of a block of zeros, whatever its length. */
export const ZERO_HASH = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

export interface Hashmap {
  readonly bytes: number;
  readonly hashes: readonly string[];
}

export const countBlocks = (bytes: number): number => Math.ceil(bytes / BLOCK_BYTES);

/** Returns the length of one block of content that has `bytes` in total. */
export const blockLength = (bytes: number, index: number): number => Math.min(BLOCK_BYTES, bytes - index * BLOCK_BYTES);

function hasOnlyZeros(bytes: Uint8Array): boolean {
  let at = 0;
  while (at < bytes.length && bytes[at] === 0) at++;
  return at === bytes.length;
}

/** Node has a faster `isZero` than browsers. */
export function trimZeros(block: Uint8Array, isZero = hasOnlyZeros): Uint8Array {
  if (isZero(block)) return block.subarray(0, 0);
  let end = block.byteLength;
  while (end > PAGE_BYTES && isZero(block.subarray(end - PAGE_BYTES, end))) end -= PAGE_BYTES;
  while (block[end - 1] === 0) end--;
  return block.subarray(0, end);
}

/** Returns the indexes of the blocks with each hash, without blocks of zeros. */
export function indexBlocks({ hashes }: Hashmap): Map<string, number[]> {
  const indexes = Map.groupBy(hashes.keys(), (index) => hashes[index]!);
  indexes.delete(ZERO_HASH);
  return indexes;
}
