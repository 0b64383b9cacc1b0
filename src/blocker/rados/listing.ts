/** Lists and removes objects in the pools, for GC. librados lists a pool in hash order, so names are unordered. */
import type { Generation, VolumeId } from '../../base/index.ts';
import { LIST_BATCH } from '../batches.ts';
import type { ClassPlacement } from '../classes/placement.ts';
import { unlessLost } from '../classes/pool.ts';
import type { ListingCursor, ObjectName, RemovalResult } from '../store.ts';
import { MAPS_POOL } from './binding.ts';
import type { ClassPool } from './class-pool.ts';
import type { RadosClient } from './client.ts';
import { radosError } from './errors.ts';
import { type KindOf, storedBytes } from './space-meter.ts';
import { removeObject } from './volume-log.ts';

/** The number of concurrent removals. */
const PARALLEL = 16;

/**
 * librados reports the position of its buffer's end. That buffer holds up to 1,024 names, and this is twice as many.
 */
const READ_AHEAD_BATCHES = 2048 / LIST_BATCH;

/** The size of a pool's hash order. */
const POSITIONS = 2 ** 32;

let lastListing = 0;

const OBJECT_NAME = /^block\.([0-9a-f]{16})\.([0-9a-f]{8,})$/;
const PAGE_NAME = /^page\.([0-9a-f]{16})\.([0-9a-f]{16})$/;
const LOG_NAME = /^(?:header\.([0-9a-f]{16})|(?:journal|writes)\.([0-9a-f]{16})\.[0-9a-f]{8})$/;

export function listPages(client: RadosClient, wanted: (generation: Generation) => boolean, cursor?: ListingCursor) {
  return listNames(batchesOf(client, MAPS_POOL, cursor), PAGE_NAME, wanted);
}

/** Lists one class after the other. The cursor has the id of a class above the position in its pool. */
export async function* listBlocks(
  client: RadosClient,
  placement: ClassPlacement<ClassPool>,
  wanted: (generation: Generation) => boolean,
  cursor: ListingCursor = { position: 0 },
): AsyncGenerator<readonly ObjectName[]> {
  if (placement.hasClasses) await placement.refresh();
  const { pools, list } = placement;
  for (const [place, pool] of pools.entries()) {
    const first = (list.classes[place - 1]?.id ?? 0) * POSITIONS;
    if (cursor.position >= first + POSITIONS || (await unlessLost(pool.open())) === null) continue;
    const inPool = { position: Math.max(0, cursor.position - first) };
    for await (const names of listNames(batchesOf(client, pool.number, inPool), OBJECT_NAME, wanted)) {
      cursor.position = first + inPool.position;
      yield names;
    }
  }
}

export async function countBlocks(client: RadosClient, pool: number, limit: number): Promise<number> {
  let count = 0;
  for await (const names of listNames(batchesOf(client, pool), OBJECT_NAME, () => true)) {
    count += names.length;
    if (count >= limit) return limit;
  }
  return count;
}

async function* listNames(
  batches: AsyncIterable<string[]>,
  pattern: RegExp,
  wanted: (generation: Generation) => boolean,
): AsyncGenerator<readonly ObjectName[]> {
  for await (const lines of batches) {
    const names: ObjectName[] = [];
    for (const line of lines) {
      const found = pattern.exec(line);
      const generation = Number.parseInt(found?.[1] ?? '0', 16) as Generation;
      if (found && wanted(generation)) names.push({ generation, index: Number.parseInt(found[2] as string, 16) });
    }
    if (names.length > 0) yield names;
  }
}

/** A volume appears once in each batch that contains an object of its log. */
export async function* listLogs(client: RadosClient): AsyncGenerator<readonly VolumeId[]> {
  for await (const lines of batchesOf(client, MAPS_POOL)) {
    const volumes = new Set<VolumeId>();
    for (const line of lines) {
      const found = LOG_NAME.exec(line);
      if (found) volumes.add(Number.parseInt(found[1] ?? (found[2] as string), 16) as VolumeId);
    }
    if (volumes.size > 0) yield [...volumes];
  }
}

/** The cursor is a position in the pool's hash order. */
export async function* batchesOf(
  client: RadosClient,
  pool: number,
  cursor: ListingCursor = { position: 0 },
): AsyncGenerator<string[]> {
  const listing = ++lastListing;
  const start = cursor.position;
  const positions: number[] = [];
  let ended = false;
  try {
    while (!ended) {
      const { result, text } = await client.call('listing', (cluster, slot, binding) =>
        binding.list(cluster, slot, pool, listing, LIST_BATCH, start),
      );
      if (result < 0) throw radosError(result, 'listing a pool');
      ended = result < LIST_BATCH;
      const lines = text.split('\n');
      positions.push(Number(lines.pop()));
      yield lines;
      if (positions.length > READ_AHEAD_BATCHES) cursor.position = positions.shift()!;
    }
  } finally {
    if (!ended)
      await client.call('listing', (cluster, slot, binding) => binding.list(cluster, slot, pool, listing, 0, 0));
  }
}

export async function removeNames(
  client: RadosClient,
  kindOf: KindOf,
  names: readonly ObjectName[],
): Promise<RemovalResult> {
  let count = 0;
  let bytes = 0;
  const removeOne = async (name: ObjectName): Promise<void> => {
    const kind = await kindOf(name);
    if (kind === null) return;
    const stored = await storedBytes(client, kind, name.generation, name.index);
    if (stored === null || !(await removeObject(client, kind, name.generation, name.index))) return;
    count++;
    bytes += stored;
  };
  for (let at = 0; at < names.length; at += PARALLEL) await Promise.all(names.slice(at, at + PARALLEL).map(removeOne));
  return { count, bytes };
}
