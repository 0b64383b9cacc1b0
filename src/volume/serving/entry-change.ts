/**
 * Block changes that modify the map entry: the first write to an empty block, writes to a block shared with a snapshot,
 * and zeroing a whole block. A copy-on-write locks only its range; a fold and the other changes hold the whole block.
 * The order is always: write the data to the store, append the journal record, acknowledge. A crash of this process
 * therefore loses no acknowledged write, and an unacknowledged one leaves data that no map references.
 */
import { isZero } from '../../base/index.ts';
import { type BlockObject, type ObjectRange, storeCall } from '../../blocker/index.ts';
import { type MapChange, type OpenMap, plainEntry } from '../../mapper/index.ts';
import type { VolumeIo } from '../device.ts';
import type { Block } from './block.ts';
import { type CopyingVolume, CopyOnWrite, mayCopy } from './copy-on-write.ts';
import { type BlockChange, createObject } from './own-object.ts';

/** The part of the volume that a change uses. */
export interface ChangingVolume extends CopyingVolume {
  /** Returns true if zeroing the range leaves no data in the block. */
  emptiesBlock(block: Block, start: number, length: number): boolean;
}

/** Returns true if no operation in flight holds what the change must lock. */
export function mayChangeEntry(volume: ChangingVolume, block: Block, change: BlockChange): boolean {
  const { rules } = volume;
  return isCopyOnWrite(volume, block, change) && !rules.needsFold(block) ? mayCopy(rules, block, change) : block.quiet;
}

/**
 * Takes the lock at once, so `mayChangeEntry` must be true. Queued writes that share the change and its result are
 * moved to `joined`. The caller must start the block's queue afterwards.
 */
export async function changeEntry(
  volume: ChangingVolume,
  block: Block,
  change: BlockChange,
  joined: VolumeIo[] = [],
): Promise<void> {
  const { failed } = volume.map;
  if (failed) throw failed;
  const copy = isCopyOnWrite(volume, block, change) ? new CopyOnWrite(volume, block, change, joined) : null;
  const lock = copy && !volume.rules.needsFold(block) ? copy : null;
  if (lock) block.begin(lock);
  else block.exclusive = true;
  try {
    await (copy ? copy.run() : createOrDrop(volume, block, change));
  } catch (error) {
    block.merge = null;
    throw error;
  } finally {
    if (lock) block.end(lock);
    else block.exclusive = false;
  }
}

function isCopyOnWrite(volume: ChangingVolume, block: Block, { start, length, data }: BlockChange): boolean {
  return block.object !== null && (data !== null || !volume.emptiesBlock(block, start, length));
}

async function createOrDrop(volume: ChangingVolume, block: Block, { start, data, isScan }: BlockChange): Promise<void> {
  const { map, blockSizeBytes } = volume;
  if (block.object !== null) await dropBlock(map, block, blockSizeBytes);
  else if (data !== null && !isZero(data))
    await writeNewObject(map, block, [{ offset: start, bytes: data }], blockSizeBytes, { isScan });
}

async function recordOrRelease(map: OpenMap, change: MapChange, created: BlockObject): Promise<void> {
  try {
    await map.recordChange(change);
  } catch (error) {
    created.release();
    throw error;
  }
}

/** Makes a new object with this data the block's only source. */
export async function writeNewObject(
  map: OpenMap,
  block: Block,
  ranges: readonly ObjectRange[],
  blockSizeBytes: number,
  { isScan, evenWhenFull }: { isScan?: boolean | undefined; evenWhenFull?: boolean } = {},
): Promise<void> {
  const object = await createObject(map, block.index, ranges, blockSizeBytes, isScan);
  const record = { kind: 'plain', index: block.index, generation: object.generation } as const;
  await recordOrRelease(map, evenWhenFull ? { ...record, evenWhenFull } : record, object);
  block.update(plainEntry(object), object);
}

/**
 * Zeroes a whole block by dropping its entry. A live block object is emptied at once, in place, which frees its space.
 */
async function dropBlock(map: OpenMap, block: Block, blockSizeBytes: number): Promise<void> {
  const { writable } = block;
  if (writable !== null) {
    await storeCall((waiter) => writable.zero(0, blockSizeBytes, waiter));
    // The block's own object now reads as zeros, but a partial entry would still expose its bases.
  }
  await dropEntry(map, block);
}

export async function dropEntry(map: OpenMap, block: Block): Promise<void> {
  await map.recordEvenWhenFull({ kind: 'absent', index: block.index });
  block.releaseObjects();
}
