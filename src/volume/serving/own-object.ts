/** What all changes of a map entry share: creating a block's own object, and copying data into it. */
import { ArchipelagoError, EMPTY, settleAll } from '../../base/index.ts';
import { dataRanges, type ObjectRange, storeCall, type WritableBlockObject } from '../../blocker/index.ts';
import type { OpenMap } from '../../mapper/index.ts';

/** A change to a range of one block, in bytes from the start of the block. */
export interface BlockChange {
  readonly start: number;
  readonly length: number;
  /** Null means zeros. */
  readonly data: Uint8Array | null;
  /** See `StoreWaiter.isScan`. */
  readonly isScan?: boolean;
}

/** Creates the block's object in the current naming generation. The ranges must ascend, and none may be empty. */
export async function createObject(
  map: OpenMap,
  index: number,
  ranges: readonly ObjectRange[],
  blockSizeBytes: number,
  isScan = false,
): Promise<WritableBlockObject> {
  const object = map.store.object(map.naming, index);
  try {
    await createOrReuse(object, ranges, blockSizeBytes, isScan);
  } catch (error) {
    object.release();
    throw error;
  }
  return object;
}

async function createOrReuse(
  object: WritableBlockObject,
  ranges: readonly ObjectRange[],
  blockSizeBytes: number,
  isScan: boolean,
): Promise<void> {
  const { offset, bytes } = ranges[0] ?? { offset: 0, bytes: EMPTY };
  try {
    await storeCall(
      (waiter) => (ranges.length > 1 ? object.createRanges(ranges, waiter) : object.create(offset, bytes, waiter)),
      isScan,
    );
  } catch (error) {
    if (!(error instanceof ArchipelagoError) || error.code !== 'exists') throw error;
    // The object is left from a failed first write, or from a block that was dropped since. Only this owner uses the
    // id, and nothing references the content.
    await storeCall((waiter) => object.zero(0, blockSizeBytes, waiter));
    await writeRanges(object, ranges, isScan);
  }
}

export function writeRanges(
  object: WritableBlockObject,
  ranges: readonly ObjectRange[],
  isScan = false,
): Promise<void> {
  const writes = ranges.map(({ offset, bytes }) => storeCall((waiter) => object.write(offset, bytes, waiter), isScan));
  return writes.length === 1 ? writes[0]! : settleAll(writes);
}

/** Writes copied data, with holes for its zeros. A failed change or a stale owner may have left data in their place. */
export async function writeSparse(object: WritableBlockObject, range: ObjectRange, holeBytes: number): Promise<void> {
  const { offset, bytes } = range;
  const data = withoutZeros(range, holeBytes);
  if (data[0]?.bytes.byteLength !== bytes.byteLength)
    await storeCall((waiter) => object.zero(offset, bytes.byteLength, waiter));
  await writeRanges(object, data);
}

/** Divides a range into pieces of `holeBytes`, and returns the runs of those that are not all zeros. */
export function withoutZeros({ offset, bytes }: ObjectRange, holeBytes: number): ObjectRange[] {
  return dataRanges(bytes, holeBytes).map((run) => ({ ...run, offset: offset + run.offset }));
}
