/** A backup is complete if each of its chunks has a durable file that no prune will delete. */
import { forEachBounded } from '../base/index.ts';
import { hashOf, listChunks, shardOf } from './chunks.ts';
import { PARALLEL_REQUESTS } from './context.ts';
import { readDeletionLists } from './deletion-lists.ts';
import type { ChunkHashes } from './manifest.ts';
import { CHUNKS, DAMAGED, listNames } from './target/format.ts';
import type { Target } from './target/target.ts';

/** Returns the names of the chunk files that are damaged, or that a prune may delete. */
export async function readUnusable(target: Target): Promise<Set<string>> {
  const [lists, damaged] = await Promise.all([readDeletionLists(target), listNames(target, DAMAGED)]);
  return new Set([...lists.values(), damaged].flat());
}

/** Returns one index for each chunk without a usable file. The manifest must be in the target, pending or not. */
export async function findMissingChunks(target: Target, table: ChunkHashes, report: () => void): Promise<number[]> {
  const missing = new Map<string, number>();
  for (const [index, hash] of table) missing.set(hash, index);
  // In this order: a deletion list disappears only after its deletions.
  const unusable = await readUnusable(target);
  for await (const { name } of listChunks(target)) {
    report();
    if (!unusable.has(name)) missing.delete(hashOf(name));
    if (missing.size === 0) break;
  }
  return [...missing.values()];
}

/** Includes reused files: the backup that wrote them may have been killed before its sync. */
export function syncChunks(target: Target, table: ChunkHashes): Promise<void> {
  const shards = new Set(Array.from(table.values(), shardOf));
  return forEachBounded([...shards, CHUNKS], PARALLEL_REQUESTS, (directory) => target.sync(directory));
}
