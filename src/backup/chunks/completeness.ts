/** A backup is complete if each of its chunks has a durable file of full size that no prune will delete. */
import { forEachBounded } from '../../base/index.ts';
import { PARALLEL_LOOKUPS, PARALLEL_REQUESTS } from '../context.ts';
import type { ChunkHashes } from '../table.ts';
import { CHUNKS, DAMAGED, listNames, MANIFESTS, SIZES, UNCONFIRMED } from '../target/format.ts';
import type { Target } from '../target/target.ts';
import { isVerdictMarker } from '../target/verdicts.ts';
import { ChunkIndex } from './chunk-index.ts';
import { type ChunkFile, hashOf, shardOf } from './chunks.ts';
import { readDeletionLists } from './deletion-lists.ts';
import type { SizeRecord } from './size-records.ts';

/** A manifest that was read from the target, with some or all of its chunks. */
export interface Base {
  readonly header: { readonly id: string };
  readonly table: ChunkHashes;
}

interface CheckOptions {
  readonly index: ChunkIndex;
  readonly bases: readonly Base[];
  /** Without it, only a sample of the files of 0.4.0 is checked for truncation. */
  readonly sizes?: SizeRecord;
  report(): void;
}

/** Returns the names of the chunk files that are damaged, or that a prune may delete. */
export async function readUnusable(target: Target): Promise<Set<string>> {
  const [lists, damaged] = await Promise.all([readDeletionLists(target), listNames(target, DAMAGED)]);
  return new Set([...lists.values(), damaged.filter((name) => !isVerdictMarker(name))].flat());
}

/**
 * Returns one index for each chunk without a usable file. The manifest must be in the target, pending or not.
 *
 * A prune may have run between the listing of `index` and the write of that manifest. So the index counts only for the
 * chunks that a base has protected throughout. All others are looked up again.
 */
export async function findMissingChunks(target: Target, table: ChunkHashes, options: CheckOptions): Promise<number[]> {
  const { index, bases, sizes, report } = options;
  const missing = new Map<string, number>();
  for (const [place, hash] of table) missing.set(hash, place);
  const [unusable, unconfirmed] = await Promise.all([
    readUnusable(target),
    bases.length === 0 ? ([] as string[]) : listNames(target, UNCONFIRMED),
  ]);
  const check = (hashes: Iterable<string>, copiesOf: (hash: string) => Promise<ChunkFile[]> | ChunkFile[]) =>
    forEachBounded(hashes, Math.min(missing.size, PARALLEL_LOOKUPS), async (hash) => {
      report();
      const copies = (await copiesOf(hash)).filter(({ name }) => !unusable.has(name));
      if (await index.sizes.hasWholeCopy(copies, sizes)) missing.delete(hash);
    });

  // Everything below must follow the read of the deletion lists, because a list disappears after its deletions.
  const inherited = new Set<string>();
  await forEachBounded(bases, PARALLEL_REQUESTS, async ({ header: { id }, table: ofBase }) => {
    if (unconfirmed.includes(id) || (await target.stat(`${MANIFESTS}/${id}`)) === null) return;
    for (const hash of ofBase.values()) if (missing.has(hash)) inherited.add(hash);
  });
  // The file that is named may be the only one left, although the index has another.
  for (const name of unusable) inherited.delete(hashOf(name));
  await check(inherited, (hash) => index.copiesOf(hash));

  const current = index.renewed(missing.size);
  // A `stat` of a known name is cheaper than a lookup, which in a directory reads the whole shard.
  if (!(await current.prefersListing()))
    await check(missing.keys(), (hash) => index.cachedCopiesOf(hash).map(({ name }) => ({ name, sizeBytes: null })));
  await check(missing.keys(), (hash) => current.copiesOf(hash));
  for (const hash of missing.keys()) index.forget(hash);
  return [...missing.values()];
}

/**
 * Returns true if these backups have protected all their chunks until now, and none is known to be damaged. The size
 * record of a base would be lost without a check of its chunks.
 */
export async function areProtective(target: Target, bases: readonly Pick<Base, 'header'>[]): Promise<boolean> {
  const [unusable, unconfirmed] = await Promise.all([readUnusable(target), listNames(target, UNCONFIRMED)]);
  // This must follow the read of the deletion lists, because a list disappears after its deletions.
  const checks = bases.map(async ({ header: { id } }) => {
    const [manifest, sizes] = await Promise.all(
      [MANIFESTS, SIZES].map((directory) => target.stat(`${directory}/${id}`)),
    );
    return manifest !== null && sizes === null && !unconfirmed.includes(id);
  });
  return (await Promise.all(checks)).every(Boolean) && unusable.size === 0;
}

/** Makes the last check of a backup that may have died before it. */
export async function isComplete(target: Target, table: ChunkHashes, report: () => void): Promise<boolean> {
  const missing = await findMissingChunks(target, table, { index: new ChunkIndex(target), bases: [], report });
  if (missing.length === 0) await syncChunks(target, table);
  return missing.length === 0;
}

/** Includes reused files: the backup that wrote them may have been killed before its sync. */
export function syncChunks(target: Target, table: ChunkHashes): Promise<void> {
  const shards = new Set(Array.from(table.values(), shardOf));
  return forEachBounded([...shards, CHUNKS], PARALLEL_REQUESTS, (directory) => target.sync(directory));
}
