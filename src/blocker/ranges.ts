/** Building blocks for the operations on several ranges of one object. They follow the store's calling convention. */
import { type ArchipelagoError, assert, EMPTY, isZero } from '../base/index.ts';
import { refuse } from './errors.ts';
import type { BlockObject, ObjectRange, StoreWaiter, WritableBlockObject } from './store.ts';

/** The unit in which file systems and OSDs allocate space. */
export const ALLOCATION_BYTES = 4096;

/** Returns the parts of `bytes` that remain without the pieces that are all zeros. */
export function dataRanges(bytes: Uint8Array, pieceBytes = ALLOCATION_BYTES): ObjectRange[] {
  const ranges: ObjectRange[] = [];
  for (let end = 0; end < bytes.byteLength; end += pieceBytes) {
    const offset = end;
    while (end < bytes.byteLength && !isZero(bytes.subarray(end, end + pieceBytes))) end += pieceBytes;
    if (end > offset) ranges.push({ offset, bytes: bytes.subarray(offset, end) });
  }
  return ranges;
}

/** Returns the total size of the ranges, and asserts that they are as `ObjectRange` requires. */
export function measureRanges(ranges: readonly ObjectRange[]): number {
  let totalBytes = 0;
  let end = 0;
  for (const { offset, bytes } of ranges) {
    assert(offset >= end && bytes.byteLength > 0, 'ranges ascend, are not empty and do not overlap');
    end = offset + bytes.byteLength;
    totalBytes += bytes.byteLength;
  }
  return totalBytes;
}

/** Starts one operation for each range. Even after an error it waits for all, because they own the buffers. */
export function forEachRange(
  ranges: readonly ObjectRange[],
  waiter: StoreWaiter,
  start: (range: ObjectRange, waiter: StoreWaiter) => boolean,
): boolean {
  // The loop counts as one operation.
  let pending = 1;
  let firstError: ArchipelagoError | null = null;
  const joint: StoreWaiter = {
    storeDone(error) {
      firstError ??= error;
      if (--pending === 0) waiter.storeDone(firstError);
    },
  };
  for (const range of ranges) if (!start(range, joint)) pending++;
  return --pending === 0 && (firstError === null || refuse(waiter, firstError));
}

/** Implements `readRanges` with one read for each range. */
export function readEachRange(object: BlockObject, ranges: readonly ObjectRange[], waiter: StoreWaiter): boolean {
  assert(measureRanges(ranges) > 0, 'a read has a range');
  return forEachRange(ranges, waiter, ({ offset, bytes }, each) => object.read(offset, bytes, each));
}

/** Implements `createRanges`. The last range goes first, because XFS pads the later writes that extend a file. */
export function createThenWrite(
  object: WritableBlockObject,
  ranges: readonly ObjectRange[],
  waiter: StoreWaiter,
): boolean {
  measureRanges(ranges);
  const last = ranges.at(-1) ?? { offset: 0, bytes: EMPTY };
  const writeOthers = () =>
    forEachRange(ranges.slice(0, -1), waiter, ({ offset, bytes }, each) => object.write(offset, bytes, each));
  const created: StoreWaiter = {
    storeDone(error) {
      if (error !== null || writeOthers()) waiter.storeDone(error);
    },
  };
  return object.create(last.offset, last.bytes, created) && writeOthers();
}
