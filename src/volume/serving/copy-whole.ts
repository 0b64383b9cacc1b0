/** The first change of a partial block that a snapshot has shared again. The block is held exclusively meanwhile. */
import { assert, isZero } from '../../base/index.ts';
import { storeCall } from '../../blocker/index.ts';
import { type OpenMap, SUB_BLOCKS } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { type BlockChange, createObject, setPlain } from './own-object.ts';
import { readComposed } from './partial-blocks.ts';

/**
 * Copies the whole of a partial block that is shared again, so that the copy-on-write depth never exceeds one. Skips
 * sub-blocks of zeros.
 */
export async function copyWhole(
  map: OpenMap,
  block: Block,
  change: BlockChange,
  blockSizeBytes: number,
): Promise<void> {
  const { object, base, partial } = block;
  assert(object !== null && base !== null && partial !== null, 'a partial block has both objects');
  const bytes = new Uint8Array(blockSizeBytes);
  await readComposed(object, base, partial, 0, bytes, blockSizeBytes);
  if (change.data) bytes.set(change.data, change.start);
  else bytes.fill(0, change.start, change.start + change.length);
  const [first, ...others] = dataRuns(bytes, blockSizeBytes / SUB_BLOCKS);
  if (first === undefined) {
    await map.recordChange({ kind: 'absent', index: block.index });
    setPlain(block, null);
    return;
  }
  const created = await createObject(map, block.index, first.start, first.data, blockSizeBytes);
  try {
    for (const { start, data } of others) await storeCall((waiter) => created.write(start, data, waiter));
    await map.recordChange({ kind: 'plain', index: block.index, generation: created.generation });
  } catch (error) {
    created.release();
    throw error;
  }
  setPlain(block, created);
}

/** Returns the runs of pieces that are not all zeros. */
export function dataRuns(bytes: Uint8Array, pieceBytes: number): { start: number; data: Uint8Array }[] {
  const runs: { start: number; data: Uint8Array }[] = [];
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
