/**
 * Links the moves of a restored bucket again, so that its usage and the histories of its files are as they were. A
 * backup has no links. The target of a move is the next version with the identity and the content of its source.
 */
import { batchesOf } from '../../base/index.ts';
import type { IndexCaller } from '../calls.ts';
import { objectsOf, placeOf } from '../core/keys.ts';
import { contentIdentity } from '../core/moves.ts';
import type { ObjectRecord } from '../core/records.ts';
import { numberOf } from '../core/versions.ts';
import { objectOf } from '../object-codec.ts';
import { oldVersionOf, VERSIONS } from '../version-codec.ts';
import type { BucketIdentity, RestoredMove } from './calls.ts';
import { entriesBelow } from './entries.ts';

/** Each further batch costs another scan of the bucket. */
const SOURCES_AT_ONCE = 200_000;
const MOVES_IN_STEP = 16;

type Source = Omit<RestoredMove, 'to'> & { readonly identity: string; to?: RestoredMove['to'] };

export async function linkRestoredMoves(index: IndexCaller, bucket: BucketIdentity): Promise<void> {
  const current = objectsOf(bucket.account, bucket.container);
  const old = Buffer.concat([VERSIONS, current.subarray(1)]);
  const sources: Source[] = [];
  const link = async (batch: readonly Source[]) => {
    await findTargets(index, batch, current, old);
    const moves = batch.flatMap(({ identity: _, to, ...source }) => (to ? { ...source, to } : []));
    moves.sort((a, b) => a.version - b.version);
    for (const some of batchesOf(moves, MOVES_IN_STEP)) await index('restoreMoves', { bucket, moves: some });
  };
  let above: ObjectRecord | null = null;
  for await (const entry of entriesBelow(index, old)) {
    // The history of each name comes first, and separates it from the previous one.
    const record = oldVersionOf(entry);
    if (above?.isMoved && record !== null && !record.isMarker && record.movedTo === undefined) {
      const [{ name }, identity] = [placeOf(entry.key), contentIdentity(record)];
      sources.push({ name, version: numberOf(record), marker: numberOf(above), identity });
    }
    above = record;
    if (sources.length === SOURCES_AT_ONCE) await link(sources.splice(0));
  }
  if (sources.length > 0) await link(sources);
}

async function findTargets(index: IndexCaller, sources: readonly Source[], current: Uint8Array, old: Uint8Array) {
  const byIdentity = Map.groupBy(sources, ({ identity }) => identity);
  for (const prefix of [current, old])
    for await (const entry of entriesBelow(index, prefix)) {
      const record = prefix === old ? oldVersionOf(entry) : objectOf(entry);
      if (record === null || record.isMarker || record.movedFrom !== undefined) continue;
      const version = numberOf(record);
      for (const source of byIdentity.get(contentIdentity(record)) ?? [])
        if (source.version < version && version < (source.to?.version ?? Number.POSITIVE_INFINITY))
          source.to = { name: placeOf(entry.key).name, version };
    }
}
