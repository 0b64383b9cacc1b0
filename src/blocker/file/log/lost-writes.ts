/**
 * The record that an owner leaves in its log after a write-back failure. The page cache still shows the data, but may
 * evict it at any time. The next owner copies whatever is readable, so that the content stays stable.
 */
import type { Epoch, Generation } from '../../../base/index.ts';
import type { ObjectName } from '../../store.ts';

/** The file name, in the log of the owner whose sync failed and in the logs copied from it. */
export const LOST = 'lost';

export interface LostWrites {
  /** The epoch of the owner whose sync failed. */
  readonly epoch: Epoch;
  /** The objects that may have lost writes. Null if they are unknown, because a dead owner left some unsynced. */
  readonly objects: readonly ObjectName[] | null;
}

export function encodeLostWrites({ epoch, objects }: LostWrites): string {
  return JSON.stringify({ epoch, objects: objects?.map(({ generation, index }) => [generation, index]) ?? null });
}

/**
 * The record itself may be among the lost writes; the result then assumes the worst case. `epoch` is the epoch of the
 * log that contains it.
 */
export function decodeLostWrites(text: string, epoch: Epoch): LostWrites {
  try {
    const lost = JSON.parse(text) as { epoch: Epoch; objects: [Generation, number][] | null };
    return { epoch: lost.epoch, objects: lost.objects?.map(([generation, index]) => ({ generation, index })) ?? null };
  } catch {
    return { epoch, objects: null };
  }
}
