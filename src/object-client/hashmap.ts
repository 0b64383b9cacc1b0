/** Computes and compares the hashes of hashmaps. */
import { hash } from 'node:crypto';
import { isZero } from '../base/index.ts';
import { type Hashmap, trimZeros, ZERO_HASH } from './blocks.ts';

export const hashBlock = (block: Uint8Array): string => hash('sha256', trimZeros(block, isZero));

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

export const md5Of = (content: Uint8Array): string => hash('md5', content);
