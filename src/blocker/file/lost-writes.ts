/**
 * What an owner leaves in its log when the disk did not take all that it had written: the page cache still shows it,
 * and forgets it when it likes. The next owner copies what can be read, so that it stays what it is.
 */
import type { Epoch, Generation } from '../../base/index.ts';
import type { ObjectName } from '../store.ts';

/** In the log of the owner whose sync has failed, and in those that are copied from it. */
export const LOST = 'lost';

export interface LostWrites {
  /** Of the owner whose sync has failed. */
  readonly epoch: Epoch;
  /** The objects that it may be missing in; null where a dead owner has left some that nobody knows. */
  readonly objects: readonly ObjectName[] | null;
}

export function encodeLostWrites({ epoch, objects }: LostWrites): string {
  return JSON.stringify({ epoch, objects: objects?.map(({ generation, index }) => [generation, index]) ?? null });
}

/** The word may itself be among what was lost: then it says as little as it can. `epoch` is that of its log. */
export function decodeLostWrites(text: string, epoch: Epoch): LostWrites {
  try {
    const lost = JSON.parse(text) as { epoch: Epoch; objects: [Generation, number][] | null };
    return { epoch: lost.epoch, objects: lost.objects?.map(([generation, index]) => ({ generation, index })) ?? null };
  } catch {
    return { epoch, objects: null };
  }
}
