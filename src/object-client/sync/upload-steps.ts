/** The steps of an upload that `sync` and the browser have in common. */
import { ArchipelagoError, forEachBounded } from '../../base/portable.ts';
import { type Hashmap, indexBlocks } from '../blocks.ts';
import { unexpectedResponse } from '../responses.ts';

/** Up to this size a file is transferred in one request, because a hashmap would cost more than it can save. */
export const SMALL_FILE_BYTES = 1 << 20;
/** Blocks can be missing again: they expire after a day, and the server may find a stored one damaged. */
const MAX_ROUNDS = 4;

interface HashmapSteps {
  /** Names the object in errors. */
  readonly subject: string;
  readonly parallelBlocks: number;
  /** Returns the hashes that the server lacks, or null once it has stored the object. */
  putHashmap(): Promise<readonly string[] | null>;
  sendBlock(index: number, missingBlocks: number): Promise<void>;
  /** Throws if the file has changed. */
  checkUnchanged(): void | Promise<void>;
}

export async function uploadByHashmap(hashmap: Hashmap, steps: HashmapSteps): Promise<void> {
  const { subject } = steps;
  const indexes = indexBlocks(hashmap);
  for (let round = 1; ; round++) {
    const missing = await steps.putHashmap();
    if (missing === null) return;
    if (round === MAX_ROUNDS)
      throw new ArchipelagoError('io-error', `${subject}: the server still lacks ${missing.length} uploaded blocks`);
    await forEachBounded(new Set(missing), steps.parallelBlocks, async (hash) => {
      const index = indexes.get(hash)?.[0];
      if (index === undefined) throw unexpectedResponse(subject);
      await steps.sendBlock(index, missing.length);
    });
    await steps.checkUnchanged();
  }
}
