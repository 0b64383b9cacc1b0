/**
 * Sub-block arithmetic, and reads of partial copy-on-write blocks. The block's own object holds some sub-blocks, and
 * its base holds the rest.
 */
import { assert, isZero, settleAll } from '../../base/index.ts';
import { type BlockObject, storeCall } from '../../blocker/index.ts';
import { type PartialEntry, SUB_BLOCKS } from '../../mapper/index.ts';

/** A set of the sub-blocks of one block. */
export type Presence = Pick<PartialEntry, 'presenceLow' | 'presenceHigh'>;

export const NO_SUB_BLOCKS: Presence = { presenceLow: 0, presenceHigh: 0 };

export function hasSubBlock(presence: Presence, subBlock: number): boolean {
  const word = subBlock < 32 ? presence.presenceLow : presence.presenceHigh;
  return ((word >>> (subBlock & 31)) & 1) === 1;
}

/** Returns true if the block's own object holds the whole range. */
export function isPresent(presence: Presence, start: number, length: number, blockSizeBytes: number): boolean {
  const subBlockBytes = blockSizeBytes / SUB_BLOCKS;
  const last = Math.floor((start + length - 1) / subBlockBytes);
  for (let subBlock = Math.floor(start / subBlockBytes); subBlock <= last; subBlock++) {
    if (!hasSubBlock(presence, subBlock)) return false;
  }
  return true;
}

/** Returns true if the base holds the whole range. */
export function isInBase(presence: Presence, start: number, length: number, blockSizeBytes: number): boolean {
  const subBlockBytes = blockSizeBytes / SUB_BLOCKS;
  const last = Math.floor((start + length - 1) / subBlockBytes);
  for (let subBlock = Math.floor(start / subBlockBytes); subBlock <= last; subBlock++) {
    if (hasSubBlock(presence, subBlock)) return false;
  }
  return true;
}

/** Returns true if the set has at least half of the sub-blocks. */
export function isHalf(presence: Presence): boolean {
  let count = 0;
  for (let subBlock = 0; subBlock < SUB_BLOCKS; subBlock++) if (hasSubBlock(presence, subBlock)) count++;
  return count >= SUB_BLOCKS / 2;
}

/** Returns the set with sub-blocks `first` to `last` (inclusive) added. */
export function withSubBlocks(presence: Presence, first: number, last: number): Presence {
  let { presenceLow, presenceHigh } = presence;
  for (let subBlock = first; subBlock <= last; subBlock++) {
    if (subBlock < 32) presenceLow |= 1 << subBlock;
    else presenceHigh |= 1 << (subBlock - 32);
  }
  return { presenceLow: presenceLow >>> 0, presenceHigh: presenceHigh >>> 0 };
}

/** Returns the set without sub-blocks `first` to `last` (inclusive). */
function withoutSubBlocks(presence: Presence, first: number, last: number): Presence {
  const { presenceLow, presenceHigh } = withSubBlocks(NO_SUB_BLOCKS, first, last);
  return {
    presenceLow: (presence.presenceLow & ~presenceLow) >>> 0,
    presenceHigh: (presence.presenceHigh & ~presenceHigh) >>> 0,
  };
}

export function isComplete(presence: Presence): boolean {
  return presence.presenceLow === 0xffff_ffff && presence.presenceHigh === 0xffff_ffff;
}

/**
 * Adds the sub-blocks that the zeroed range covers completely to a plain block's `zeroed` set, which is null if none
 * are known. `end` is the end of the block, or the end of the volume if that is inside the block.
 */
export function withZeroed(
  zeroed: Presence | null,
  start: number,
  length: number,
  subBlockBytes: number,
  end: number,
): Presence {
  const stop = start + length;
  const subBlocks = Math.ceil(end / subBlockBytes);
  // Sub-blocks beyond the end of the volume were never written.
  const known = zeroed ?? withSubBlocks(NO_SUB_BLOCKS, subBlocks, SUB_BLOCKS - 1);
  return withSubBlocks(
    known,
    Math.ceil(start / subBlockBytes),
    (stop >= end ? subBlocks : Math.floor(stop / subBlockBytes)) - 1,
  );
}

/** Returns the zeroed sub-blocks without those that a write touches. */
export function withoutWritten(zeroed: Presence, start: number, length: number, subBlockBytes: number): Presence {
  return withoutSubBlocks(zeroed, Math.floor(start / subBlockBytes), Math.floor((start + length - 1) / subBlockBytes));
}

/**
 * Fills `into` with the block's bytes from `start` on, reading each run of sub-blocks from the object that holds it.
 */
export async function readComposed(
  own: BlockObject,
  base: BlockObject,
  presence: Presence,
  start: number,
  into: Uint8Array,
  blockSizeBytes: number,
): Promise<void> {
  const subBlockBytes = blockSizeBytes / SUB_BLOCKS;
  const end = start + into.byteLength;
  assert(end <= blockSizeBytes, 'a read stays within its block');
  const reads: Promise<void>[] = [];
  for (let at = start; at < end; ) {
    const present = hasSubBlock(presence, Math.floor(at / subBlockBytes));
    let to = at;
    while (to < end && hasSubBlock(presence, Math.floor(to / subBlockBytes)) === present)
      to = (Math.floor(to / subBlockBytes) + 1) * subBlockBytes;
    to = Math.min(to, end);
    const [from, piece] = [at, into.subarray(at - start, to - start)];
    reads.push(storeCall((waiter) => (present ? own : base).read(from, piece, waiter)));
    at = to;
  }
  await settleAll(reads);
}

export interface DataRun {
  readonly start: number;
  readonly data: Uint8Array;
}

/** Returns the runs of pieces that are not all zeros. */
export function dataRuns(bytes: Uint8Array, pieceBytes: number): DataRun[] {
  const runs: DataRun[] = [];
  let start = -1;
  for (let at = 0; at < bytes.byteLength; at += pieceBytes) {
    const zero = isZero(bytes.subarray(at, at + pieceBytes));
    if (!zero && start < 0) start = at;
    if (zero && start >= 0) {
      runs.push({ start, data: bytes.subarray(start, at) });
      start = -1;
    }
  }
  if (start >= 0) runs.push({ start, data: bytes.subarray(start) });
  return runs;
}
