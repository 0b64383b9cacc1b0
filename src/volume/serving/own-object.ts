/** What all changes of a map entry share: creating a block's own object, and making it the block's only one. */
import { ArchipelagoError } from '../../base/index.ts';
import { storeCall, type WritableBlockObject } from '../../blocker/index.ts';
import type { OpenMap } from '../../mapper/index.ts';
import type { Block } from './block.ts';

/** A change to a range of one block, in bytes from the start of the block. */
export interface BlockChange {
  readonly start: number;
  readonly length: number;
  /** Null means zeros. */
  readonly data: Uint8Array | null;
}

/** Creates the block's object in the current naming generation, with its initial data. */
export async function createObject(
  map: OpenMap,
  index: number,
  start: number,
  data: Uint8Array,
  blockSizeBytes: number,
): Promise<WritableBlockObject> {
  const object = map.store.object(map.naming, index);
  try {
    await createOrReuse(object, start, data, blockSizeBytes);
  } catch (error) {
    object.release();
    throw error;
  }
  return object;
}

async function createOrReuse(
  object: WritableBlockObject,
  start: number,
  data: Uint8Array,
  blockSizeBytes: number,
): Promise<void> {
  try {
    await storeCall((waiter) => object.create(start, data, waiter));
  } catch (error) {
    if (!(error instanceof ArchipelagoError) || error.code !== 'exists') throw error;
    // The object is left from a failed first write, or from a block that was dropped since. Only this owner uses the
    // id, and nothing references the content.
    await storeCall((waiter) => object.zero(0, blockSizeBytes, waiter));
    await storeCall((waiter) => object.write(start, data, waiter));
  }
}

export function setPlain(block: Block, object: WritableBlockObject | null): void {
  if (block.object !== object) block.object?.release();
  block.base?.release();
  block.base = null;
  block.partial = null;
  if (object === null) block.zeroed = null;
  block.merge = null;
  block.object = object;
  block.writable = object;
}
