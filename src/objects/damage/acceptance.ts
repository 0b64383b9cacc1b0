/**
 * Examines a block that an operator has restored. A healer may later replace the whole block object with any content
 * that has the hash on record, so that hash must cover all of the object, and must never become outdated.
 */
import { ArchipelagoError, forEachBounded, isZero, MAX_BLOCK_BYTES, type VolumeId } from '../../base/index.ts';
import { type BlockStore, type ObjectName, storeCall } from '../../blocker/index.ts';
import { storedJournal } from '../../mapper/index.ts';
import { blockHash } from '../core/hashes.ts';
import { BLOCK_BYTES } from '../core/pieces.ts';
import { isDamageError } from './healer.ts';

const PARALLEL_LOGS = 8;

export interface RestoredBlock {
  readonly block: ObjectName;
  /** All volumes, including those in the trash. */
  readonly volumes: readonly { readonly name: string; readonly log: VolumeId }[];
}

/** Returns null if the block has data beyond `BLOCK_BYTES`. Rejects if it is unreadable, or may still change. */
export async function hashRestoredBlock(store: BlockStore, { block, volumes }: RestoredBlock, onProgress?: () => void) {
  // The registry cannot decide this: the next owner of a released volume writes its generations in place again.
  await forEachBounded(volumes, PARALLEL_LOGS, async ({ name, log: id }) => {
    const log = await store.readLog(id);
    onProgress?.();
    if (log !== null && storedJournal(log, id).liveGenerations.includes(block.generation))
      throw new ArchipelagoError('conflict', `volume '${name}' may still write to this block`, {
        hint: 'only the blocks of snapshots and objects have hashes, and need to be accepted',
      });
  });
  const bytes = Buffer.allocUnsafeSlow(MAX_BLOCK_BYTES);
  const object = store.immutableObject(block.generation, block.index);
  try {
    await storeCall((waiter) => object.read(0, bytes, waiter));
  } catch (cause) {
    if (!isDamageError(cause)) throw cause;
    throw new ArchipelagoError('invalid-argument', 'the store has no readable block of this name', {
      cause,
      hint: 'restore it first',
    });
  } finally {
    object.release();
  }
  return isZero(bytes.subarray(BLOCK_BYTES)) ? blockHash(bytes.subarray(0, BLOCK_BYTES)) : null;
}
