/**
 * Immutable sets of block indexes, as sorted ranges. A set that would exceed its limit also gets the blocks of its
 * smallest gap, so it suits only uses for which a superset is safe.
 */
import { INDEX_LIMIT } from './page.ts';

/** The bounds of the ranges, strictly ascending: the first index of each, then the index after its last. */
export type BlockRanges = readonly number[];

export const NO_BLOCKS: BlockRanges = [];
export const ALL_BLOCKS: BlockRanges = [0, INDEX_LIMIT];
/** A set takes at most 64 KiB in a header. */
export const MAX_RANGES = 4096;

/** Returns the number of bounds up to and including `index`, which is odd if the set has that block. */
function countBounds(ranges: BlockRanges, index: number): number {
  let low = 0;
  for (let high = ranges.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as number) <= index) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function hasBlock(ranges: BlockRanges, index: number): boolean {
  return countBounds(ranges, index) % 2 === 1;
}

/** Returns the first block of the set at or after `index`, or null. */
export function nextBlock(ranges: BlockRanges, index: number): number | null {
  const place = countBounds(ranges, index);
  return place % 2 === 1 ? index : (ranges[place] ?? null);
}

/** Adds the blocks from `first` up to, but not including, `end`. */
export function withRange(ranges: BlockRanges, first: number, end: number): BlockRanges {
  return setRange(ranges, first, end, true);
}

export function withoutRange(ranges: BlockRanges, first: number, end: number): BlockRanges {
  return setRange(ranges, first, end, false);
}

function setRange(ranges: BlockRanges, first: number, end: number, isMember: boolean): BlockRanges {
  if (first >= end) return ranges;
  const from = countBounds(ranges, first - 1);
  const to = countBounds(ranges, end);
  const bounds: number[] = [];
  if ((from % 2 === 1) !== isMember) bounds.push(first);
  if ((to % 2 === 1) !== isMember) bounds.push(end);
  const result = ranges.toSpliced(from, to - from, ...bounds);
  return result.length > 2 * MAX_RANGES ? closeSmallestGap(result) : result;
}

function closeSmallestGap(ranges: BlockRanges): BlockRanges {
  const gapAt = (place: number) => (ranges[place + 1] as number) - (ranges[place] as number);
  let smallest = 1;
  for (let place = 3; place + 1 < ranges.length; place += 2) if (gapAt(place) < gapAt(smallest)) smallest = place;
  return ranges.toSpliced(smallest, 2);
}

export function* eachRange(ranges: BlockRanges): IterableIterator<[first: number, end: number]> {
  for (let place = 0; place < ranges.length; place += 2) yield [ranges[place] as number, ranges[place + 1] as number];
}

export function unite(ranges: BlockRanges, others: BlockRanges): BlockRanges {
  if (ranges.length === 0) return others;
  let result = ranges;
  for (const [first, end] of eachRange(others)) result = withRange(result, first, end);
  return result;
}

/** Returns the number of blocks that the set has from `from` up to, but not including, `to`. */
export function countBlocks(ranges: BlockRanges, from: number, to: number): number {
  let count = 0;
  for (const [first, end] of eachRange(ranges)) count += Math.max(0, Math.min(end, to) - Math.max(first, from));
  return count;
}
