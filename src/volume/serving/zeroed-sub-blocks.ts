/** Tracks the zeroed sub-blocks of a block, so that a block that is discarded in pieces loses its map entry too. */
import { SUB_BLOCKS } from '../../mapper/index.ts';

/** One bit for each sub-block, in two signed 32-bit words. */
export interface SubBlockSet {
  readonly low: number;
  readonly high: number;
}

const NO_SUB_BLOCKS: SubBlockSet = { low: 0, high: 0 };

/** Returns the set with the sub-blocks from `first` up to, but not including, `end`. */
function withSubBlocks({ low, high }: SubBlockSet, first: number, end: number): SubBlockSet {
  const set = { low, high };
  for (let subBlock = first; subBlock < end; subBlock++) {
    if (subBlock < 32) set.low |= 1 << subBlock;
    else set.high |= 1 << (subBlock - 32);
  }
  return set;
}

export function isComplete({ low, high }: SubBlockSet): boolean {
  return (low & high) === -1;
}

/**
 * Adds the sub-blocks that the zeroed range covers completely to a block's `zeroed` set, which is null if none are
 * known. `end` is the end of the block, or the end of the volume if that is inside the block.
 */
export function withZeroed(
  zeroed: SubBlockSet | null,
  start: number,
  length: number,
  subBlockBytes: number,
  end: number,
): SubBlockSet {
  const stop = start + length;
  const subBlocks = Math.ceil(end / subBlockBytes);
  // Sub-blocks beyond the end of the volume were never written.
  const known = zeroed ?? withSubBlocks(NO_SUB_BLOCKS, subBlocks, SUB_BLOCKS);
  return withSubBlocks(
    known,
    Math.ceil(start / subBlockBytes),
    stop >= end ? subBlocks : Math.floor(stop / subBlockBytes),
  );
}

/** Returns the zeroed sub-blocks without those that a write touches. */
export function withoutWritten(zeroed: SubBlockSet, start: number, length: number, subBlockBytes: number): SubBlockSet {
  const end = Math.ceil((start + length) / subBlockBytes);
  const { low, high } = withSubBlocks(NO_SUB_BLOCKS, Math.floor(start / subBlockBytes), end);
  return { low: zeroed.low & ~low, high: zeroed.high & ~high };
}
