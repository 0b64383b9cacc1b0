/**
 * The first change of a partial block that a snapshot has shared again. The block gets a new object with its own
 * sub-blocks, over the same base, so the copy-on-write depth never exceeds one. Each snapshot repeats that copy for a
 * growing set, so a block that has half of its sub-blocks is completed instead, and starts small after the next
 * snapshot. The block is held exclusively meanwhile.
 */
import { assert, EMPTY, settleAll } from '../../base/index.ts';
import { storeCall } from '../../blocker/index.ts';
import { type OpenMap, type PartialEntry, SUB_BLOCKS } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { type BlockChange, createObject, setPlain } from './own-object.ts';
import {
  type DataRun,
  dataRuns,
  hasSubBlock,
  isComplete,
  isHalf,
  type Presence,
  readComposed,
  withSubBlocks,
} from './partial-blocks.ts';

export async function changeSharedPartial(
  map: OpenMap,
  block: Block,
  change: BlockChange,
  blockSizeBytes: number,
): Promise<void> {
  const { index, object, partial } = block;
  assert(object !== null && partial !== null && block.writable === null, 'the block is partial and immutable');
  // A merge of this block copies into the object that is about to be created again.
  block.merge = null;
  const subBlockBytes = blockSizeBytes / SUB_BLOCKS;
  const end = change.start + change.length;
  const presence = isHalf(partial)
    ? withSubBlocks(partial, 0, SUB_BLOCKS - 1)
    : withSubBlocks(partial, Math.floor(change.start / subBlockBytes), Math.floor((end - 1) / subBlockBytes));
  const runs = await readChanged(block, presence, change, blockSizeBytes);
  if (runs.length === 0 && isComplete(presence)) {
    await map.recordChange({ kind: 'absent', index });
    setPlain(block, null);
    return;
  }
  const [first = { start: 0, data: EMPTY }, ...others] = runs;
  const own = await createObject(map, index, first.start, first.data, blockSizeBytes);
  const { generation } = own;
  const entry: PartialEntry = { generation, base: partial.base, baseIndex: partial.baseIndex, ...presence };
  try {
    await settleAll(others.map(({ start, data }) => storeCall((waiter) => own.write(start, data, waiter))));
    await map.recordChange(
      isComplete(presence) ? { kind: 'plain', index, generation } : { kind: 'partial', index, ...entry },
    );
  } catch (error) {
    own.release();
    throw error;
  }
  if (isComplete(presence)) {
    setPlain(block, own);
    return;
  }
  object.release();
  block.partial = entry;
  block.object = own;
  block.writable = own;
}

/** Returns the data of the given sub-blocks as it is after the change, without the sub-blocks of zeros. */
async function readChanged(
  { object, base, partial }: Block,
  subBlocks: Presence,
  change: BlockChange,
  blockSizeBytes: number,
): Promise<DataRun[]> {
  assert(object !== null && base !== null && partial !== null, 'a partial block has both objects');
  const subBlockBytes = blockSizeBytes / SUB_BLOCKS;
  const changeEnd = change.start + change.length;
  const runs: DataRun[] = [];
  const reads: Promise<void>[] = [];
  for (let first = 0; first < SUB_BLOCKS; first++) {
    if (!hasSubBlock(subBlocks, first)) continue;
    let next = first + 1;
    while (next < SUB_BLOCKS && hasSubBlock(subBlocks, next)) next++;
    const start = first * subBlockBytes;
    const data = new Uint8Array(next * subBlockBytes - start);
    const read = (from: number, to: number) =>
      reads.push(readComposed(object, base, partial, from, data.subarray(from - start, to - start), blockSizeBytes));
    // The change lies within one run.
    if (change.start >= start && change.start < start + data.byteLength) {
      read(start, change.start);
      read(changeEnd, start + data.byteLength);
      if (change.data !== null) data.set(change.data, change.start - start);
    } else read(start, start + data.byteLength);
    runs.push({ start, data });
    first = next;
  }
  await settleAll(reads);
  return runs.flatMap(({ start, data }) =>
    dataRuns(data, subBlockBytes).map((run) => ({ start: start + run.start, data: run.data })),
  );
}
