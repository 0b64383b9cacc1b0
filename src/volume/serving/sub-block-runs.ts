/** Helpers for the code that copies or reads runs of sub-blocks. */
import { isZero } from '../../base/index.ts';
import { SUB_BLOCKS } from '../../mapper/index.ts';
import { hasSubBlock, type Presence } from './partial-blocks.ts';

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

/** Like `Promise.all`, but rejects only when all operations have ended: the store owns their buffers until then. */
export async function settleAll(operations: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(operations)) if (result.status === 'rejected') throw result.reason;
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
