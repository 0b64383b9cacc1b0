/** Reads nearby ranges of an object as one, where another request would cost more than the bytes between them. */
import { assert, BufferPool } from '../base/index.ts';
import { mayBeBadSector } from './errors.ts';
import { measureRanges } from './ranges.ts';
import type { ObjectRange, StoreWaiter } from './store.ts';

/** A range of this size is read into its own buffer, because copying it would cost more than another request. */
const DIRECT_BYTES = 256 << 10;

const scratchBuffers = new BufferPool();

/** Implements `readRanges` with `read`, which receives fewer ranges. Those that were joined have scratch buffers. */
export function readJoined(
  ranges: readonly ObjectRange[],
  maxGapBytes: number,
  waiter: StoreWaiter,
  read: (spans: readonly ObjectRange[], waiter: StoreWaiter) => boolean,
): boolean {
  assert(measureRanges(ranges) > 0, 'a read has a range');
  const groups = groupNearby(ranges, maxGapBytes);
  if (groups.length === ranges.length) return read(ranges, waiter);
  const spans = groups.map(spanOf);
  const scatter = () => {
    for (const [place, group] of groups.entries()) if (group.length > 1) copyOut(spans[place]!, group);
  };
  const isDone = read(spans, {
    storeDone(error) {
      if (error === null) scatter();
      if (!mayBeBadSector(error)) waiter.storeDone(error);
      // The error may lie in a gap.
      else if (read(ranges, waiter)) waiter.storeDone(null);
    },
  });
  if (isDone) scatter();
  return isDone;
}

function groupNearby(ranges: readonly ObjectRange[], maxGapBytes: number): ObjectRange[][] {
  const groups: ObjectRange[][] = [];
  /** The highest offset at which a range may join the last group. */
  let reach = -1;
  for (const range of ranges) {
    const isDirect = range.bytes.byteLength >= DIRECT_BYTES;
    if (isDirect || range.offset > reach) groups.push([range]);
    else groups.at(-1)!.push(range);
    reach = isDirect ? -1 : endOf(range) + maxGapBytes;
  }
  return groups;
}

function spanOf(group: readonly ObjectRange[]): ObjectRange {
  const first = group[0]!;
  if (group.length === 1) return first;
  return { offset: first.offset, bytes: scratchBuffers.take(endOf(group.at(-1)!) - first.offset) };
}

function copyOut(span: ObjectRange, group: readonly ObjectRange[]): void {
  for (const range of group)
    range.bytes.set(span.bytes.subarray(range.offset - span.offset, endOf(range) - span.offset));
  scratchBuffers.release(span.bytes);
}

function endOf({ offset, bytes }: ObjectRange): number {
  return offset + bytes.byteLength;
}
