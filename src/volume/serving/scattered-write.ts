/**
 * Writes many ranges of one block with at most one map record, where separate writes would each record the whole entry.
 * It follows the rules of `entry-change.ts` and `copy-on-write.ts`.
 */
import { isZero, settleAll } from '../../base/index.ts';
import type { ObjectRange } from '../../blocker/index.ts';
import { SUB_BLOCKS } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { readComposed } from './composed-reads.ts';
import { type CopyingVolume, widen } from './copy-on-write.ts';
import type { CopyRules } from './copy-rules.ts';
import { writeNewObject } from './entry-change.ts';
import { NO_FOLD, readFold } from './fold.ts';
import { GrowingObject } from './growing-object.ts';
import { writeRanges } from './own-object.ts';
import { withoutWritten } from './zeroed-sub-blocks.ts';

/** The ranges that share granules, widened to the granules that must be copied. */
interface Span {
  readonly start: number;
  end: number;
  readonly ranges: ObjectRange[];
}

/**
 * The caller must have exclusive access to the block. The ranges must ascend, and must neither be empty nor overlap.
 * `evenWhenFull` applies to the map record.
 */
export async function writeScattered(
  volume: CopyingVolume,
  block: Block,
  ranges: readonly ObjectRange[],
  evenWhenFull: boolean,
): Promise<void> {
  const { map, rules, blockSizeBytes } = volume;
  if (map.failed) throw map.failed;
  for (const { offset, bytes } of ranges)
    block.zeroed &&= withoutWritten(block.zeroed, offset, bytes.byteLength, blockSizeBytes / SUB_BLOCKS);
  try {
    if (block.object === null) {
      const data = ranges.filter(({ bytes }) => !isZero(bytes));
      if (data.length > 0) await writeNewObject(map, block, data, blockSizeBytes, { evenWhenFull });
    } else if (ranges.every(({ offset, bytes }) => block.owns(offset, bytes.byteLength, rules.unitBytes)))
      await writeRanges(block.writable!, ranges);
    else await copyOnWrite(volume, block, ranges, evenWhenFull);
  } catch (error) {
    block.merge = null;
    throw error;
  }
}

async function copyOnWrite(
  volume: CopyingVolume,
  block: Block,
  ranges: readonly ObjectRange[],
  evenWhenFull: boolean,
): Promise<void> {
  const { rules } = volume;
  const fold = rules.needsFold(block) ? await readFold(rules, block, { first: 0, end: 0 }) : NO_FOLD;
  const gaps: ObjectRange[] = [];
  const content = spansOf(rules, block, ranges).map((span) => assemble(span, gaps));
  await settleAll(gaps.map(({ offset, bytes }) => readComposed(block, offset, bytes, rules.unitBytes)));
  const growing = GrowingObject.acquire(volume, block);
  try {
    // The ranges may overlap the folded data, so they follow it.
    const hasFoldedData = fold.data.length > 0;
    const { own, isNew } = await growing.open(
      hasFoldedData ? fold.data.toSorted((a, b) => a.offset - b.offset) : content,
    );
    if (hasFoldedData || !isNew) await writeRanges(own, content);
    const units = content.map(({ offset, bytes }) => ({
      first: Math.floor(offset / rules.unitBytes),
      end: Math.ceil((offset + bytes.byteLength) / rules.unitBytes),
    }));
    await growing.record([...units, ...fold.units], evenWhenFull);
  } finally {
    growing.release();
  }
}

function spansOf(rules: CopyRules, block: Block, ranges: readonly ObjectRange[]): Span[] {
  const spans: Span[] = [];
  for (const range of ranges) {
    const start = widen(rules, block, range.offset, Math.floor);
    const end = widen(rules, block, range.offset + range.bytes.byteLength);
    const last = spans.at(-1);
    if (last === undefined || last.end <= start) spans.push({ start, end, ranges: [range] });
    else {
      last.end = end;
      last.ranges.push(range);
    }
  }
  return spans;
}

/** Returns the content of a span. The parts that must still be read from the block are added to `gaps`. */
function assemble({ start, end, ranges }: Span, gaps: ObjectRange[]): ObjectRange {
  if (ranges[0]!.bytes.byteLength === end - start) return ranges[0]!;
  const buffer = new Uint8Array(end - start);
  let at = start;
  const skipTo = (offset: number) => {
    if (offset > at) gaps.push({ offset: at, bytes: buffer.subarray(at - start, offset - start) });
  };
  for (const { offset, bytes } of ranges) {
    skipTo(offset);
    buffer.set(bytes, offset - start);
    at = offset + bytes.byteLength;
  }
  skipTo(end);
  return { offset: start, bytes: buffer };
}
