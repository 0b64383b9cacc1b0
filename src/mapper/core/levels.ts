/**
 * The shape of a map: a radix tree in which the level of a page determines the blocks that it covers. A page of level 0
 * covers 1024 blocks, and is normally a leaf. Each level above has 256 children, so that a full inner page is no larger
 * than a leaf of plain entries. The root has the lowest level, from 0 on, that its largest index requires.
 *
 * A leaf that has grown too large is *split*: an inner page takes its place, with up to 16 leaves of the level below.
 */
import { assert } from '../../base/index.ts';

export const MIN_LEVEL = -2;
/** Level 4 reaches 2^42 blocks: 2^64 bytes in blocks of 4 MiB, 256 PiB in blocks of 64 KiB. */
export const MAX_LEVEL = 4;
const SPANS = [4, 64, 2 ** 10, 2 ** 18, 2 ** 26, 2 ** 34, 2 ** 42] as const;

/** Returns the number of blocks that a page of `level` covers. */
export function spanOf(level: number): number {
  const span = SPANS[level - MIN_LEVEL];
  assert(span !== undefined, 'a page has a valid level');
  return span;
}
