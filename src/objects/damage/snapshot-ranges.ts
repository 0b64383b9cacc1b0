/** Relates the hashes of a snapshot, which cover ranges, to the block objects of its map. */

import { isZero } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import { objectsOfEntries } from '../../mapper/index.ts';
import type { DamageReport } from '../../registry/index.ts';
import { classField } from '../core/classes.ts';
import { blockHash } from '../core/hashes.ts';
import type { SnapshotMap } from '../core/hashmaps.ts';
import type { ByteRange } from '../core/manifests.ts';
import { BLOCK_BYTES, isSameBlock, ZERO_HASH } from '../core/pieces.ts';
import { type Healer, hashedReport, isDamageError } from './healer.ts';

export interface HashedRange extends ByteRange {
  readonly map: SnapshotMap;
  readonly sha256: string;
}

/** See `objectsOfEntries`. Returns none if GC has removed the map meanwhile. */
export function objectsIn(store: BlockStore, { map, start, end }: HashedRange): Promise<ObjectName[][]> {
  const [first, last] = [Math.floor(start / map.blockSizeBytes), Math.ceil(end / map.blockSizeBytes)];
  return objectsOfEntries(store, map.root, first, last).catch((error: unknown) => {
    if (!isDamageError(error)) throw error;
    return [];
  });
}

/**
 * Returns the blocks to record for a range that has failed its hash. If the block is proven intact, the snapshot was
 * hashed while it was damaged, and the result is the right hash. Healing by the stored one would restore the damage.
 * For the same reason, a snapshot's hash never overwrites a block that an object can verify by its own checksums.
 */
export async function examineRange(
  store: BlockStore,
  healer: Healer,
  range: HashedRange,
  isInObject: (block: ObjectName) => Promise<boolean>,
): Promise<DamageReport[] | string> {
  const { record } = healer;
  const entries = await objectsIn(store, range);
  const [block, ...others] = entries.flat();
  const length = range.end - range.start;
  if (block !== undefined && others.length === 0 && range.map.blockSizeBytes === BLOCK_BYTES) {
    const known = record.entryOf(block)?.sha256;
    const bytes = await healer.read(block);
    const scope = classField(store.classes?.isInUse ? (await store.classes.locate(block))?.className : undefined);
    const isIndexedAs = (hash: string) =>
      healer.indexed(hash, scope).then((name) => name !== null && isSameBlock(name, block));
    if (bytes !== null) {
      const actual = blockHash(bytes);
      if (actual === (known ?? range.sha256) || (await isIndexedAs(actual)))
        return blockHash(bytes.subarray(0, length));
    }
    const sha256 = known ?? range.sha256;
    // Data beyond the end of this snapshot may belong to a longer one. The hash of zeros may date from a truncation.
    const coversBlock = (bytes === null || isZero(bytes.subarray(length))) && sha256 !== ZERO_HASH;
    if (coversBlock && (known || (await isIndexedAs(sha256)) || (record.isComplete && !(await isInObject(block)))))
      return [hashedReport(block, sha256)];
  }
  if (entries.flat().some((name) => record.isDamaged(name) && record.entryOf(name)?.sha256)) return [];
  // Any source may be damaged. The oldest base is left out: otherwise one clone implicates all clones of its image.
  const suspects = entries.flatMap((sources) => (sources.length > 1 ? sources.slice(0, -1) : sources));
  return suspects.map((source) => ({ ...source, sha256: null, failedDigest: range.sha256 }));
}
