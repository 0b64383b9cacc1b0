/**
 * Writes or zeroes a whole block whose object is missing or cannot be fenced. The change uses none of the old objects,
 * so a previous owner's late writes to them are harmless.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { OpenMap } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { dropEntry, writeNewObject } from './entry-change.ts';

export interface ReplacingVolume {
  readonly map: OpenMap;
  readonly blockSizeBytes: number;
  markHot(block: Block): Promise<void>;
}

/** The caller must have exclusive access to the block. Null `data` means zeros. */
export async function replaceBlock(volume: ReplacingVolume, block: Block, data: Uint8Array | null): Promise<void> {
  const { map } = volume;
  if (map.failed) throw map.failed;
  block.merge = null;
  block.zeroed = null;
  if (data !== null) {
    await map.store.expectFreeSpace?.(map.naming);
    await volume.markHot(block);
  }
  if (block.object?.generation === map.naming) await freeName(map, block);
  else if (data === null) await dropEntry(map, block);
  if (data !== null) await writeNewObject(map, block, [{ offset: 0, bytes: data }], volume.blockSizeBytes);
}

/**
 * The block's next object gets the name of the missing one. No successor's map may still refer to that name: the object
 * may be missing because a successor is fencing it, and one that is created later would escape that fence.
 */
async function freeName(map: OpenMap, block: Block): Promise<void> {
  const sealed = new ArchipelagoError(
    'io-error',
    `cannot replace block ${block.index}: the log of volume ${map.store.volume} is sealed or unreadable`,
    { hint: 'try again' },
  );
  if (!(await map.store.isUnsealed())) throw sealed;
  await dropEntry(map, block);
  if (await map.store.isUnsealed()) return;
  // A successor may lack the record, so the writes in the block's queue must not create the object either.
  map.fail(sealed);
  throw sealed;
}
