/** Bugs that each break one rule of the disk cache (ADR 61). */
import { crc32 } from '../../../../../src/base/index.ts';
import { CHUNK_BYTES } from '../../../../../src/blocker/chunk-table.ts';
import { ALL_CHUNKS, type OpenObject } from '../../../../../src/blocker/disk-cache/cached-object.ts';
import type { Hits } from '../../../../../src/blocker/disk-cache/hits.ts';
import { encodeIndex } from '../../../../../src/blocker/disk-cache/index-file.ts';
import { type Scope, SHARED } from '../../../../../src/blocker/disk-cache/scope.ts';
import type { DiskCache } from '../../../../../src/blocker/index.ts';
import { watchServed, wrap } from '../../bugs/bug.ts';
import { watchQueues } from '../cache-watch.ts';
import type { CachedStore } from '../cached-store.ts';
import type { DataBugTarget, RandomizedBug } from './bug.ts';

type Operation = Parameters<OpenObject['begin']>[0];
type Hit = Parameters<Hits['pieceDone']>[0];

const inCache =
  (plant: (cache: DiskCache) => void) =>
  ({ store }: DataBugTarget) =>
    plant((store as CachedStore).diskCache);

/** Replaces the start of every read and change. */
const atBegin = (replacement: (operation: Operation, begin: () => void, cache: DiskCache) => void) =>
  inCache((cache) => {
    const hold = cache['hold'].bind(cache);
    cache['hold'] = (name) => {
      const object = hold(name);
      if (object.handles === 1)
        wrap(object, 'begin', (begin) => (operation) => replacement(operation, () => begin(operation), cache));
      return object;
    };
  });

const withoutDrop = (isAffected: (change: Operation) => boolean) =>
  atBegin((operation, begin, cache) => {
    const { drop } = cache;
    if (isAffected(operation)) cache.drop = () => undefined;
    begin();
    cache.drop = drop;
  });

/** Calls `arrived` when the last disk read of a hit completes, before the cache examines it. */
const atArrival = (arrived: (hit: Hit) => void) =>
  inCache((cache) => {
    const hits = cache['hits'];
    const pieceDone = hits['pieceDone'].bind(hits);
    hits['pieceDone'] = (hit, problem) => {
      if (hit.pieces === 1) arrived(hit);
      pieceDone(hit, problem);
    };
  });

export const CACHED_BUGS: readonly RandomizedBug[] = [
  {
    name: 'write-keeps-cached-chunks',
    mistake: 'a write does not drop the chunks that it changes',
    seed: 1,
    caughtBy: 'reads-are-current',
    data: withoutDrop(({ end, ranges }) => end !== ALL_CHUNKS && ranges.length > 0),
  },
  {
    name: 'zeroing-keeps-cached-chunks',
    mistake: 'a zeroing does not drop the chunks that it changes',
    seed: 2,
    caughtBy: 'reads-are-current',
    data: withoutDrop(({ end, ranges }) => end !== ALL_CHUNKS && ranges.length === 0),
  },
  {
    name: 'caches-failed-writes',
    mistake: 'the data of a write is cached although the store has refused it',
    seed: 9,
    caughtBy: 'reads-are-current',
    data: atBegin((operation, begin) => {
      const finish = operation['finish'].bind(operation);
      if (operation.isChange) operation['finish'] = () => finish(null);
      begin();
    }),
  },
  {
    name: 'caches-overlapped-reads',
    mistake: 'a widened read is cached although a write has changed another part of its chunks',
    seed: 76,
    caughtBy: 'reads-are-current',
    data: atBegin((operation, begin) => {
      const { policy } = operation;
      if (!operation.isChange) Object.defineProperty(operation, 'policy', { get: () => policy, set: () => undefined });
      begin();
    }),
  },
  {
    name: 'move-shares-chunks',
    mistake: 'a moved chunk loses its scope',
    seed: 79,
    caughtBy: 'fixed-snapshots',
    data: inCache((cache) =>
      watchQueues(cache, (queues) => {
        const { table } = queues;
        queues.move = (slot, bytes, credits) =>
          queues['put'](
            queues.main,
            table.nameOf(slot),
            table.chunks[slot]!,
            SHARED,
            bytes,
            table.checksums[slot]!,
            credits,
          );
      }),
    ),
  },
  {
    name: 'hot-copy-outlives-segment',
    mistake: 'the copy of a slot in memory serves the next segment in the same frame',
    seed: 1,
    caughtBy: 'never-torn-nor-foreign',
    data: inCache((cache) => {
      const hot = cache['hits']['hot'];
      wrap(
        hot,
        'find',
        (find) => (segment, slot) => find(hot['rows'][slot % hot['rows'].length]?.segment ?? segment, slot),
      );
    }),
  },
  {
    name: 'cache-outlives-ownership',
    mistake: 'a node that regains a volume reads the private chunks of its earlier ownership',
    seed: 77,
    caughtBy: 'fixed-snapshots',
    data: inCache((cache) => {
      const owner = { ...cache.forOwner(), close: async () => undefined };
      cache.forOwner = () => owner;
    }),
  },
  {
    name: 'shares-unconfirmed-chunks',
    mistake: 'an owner shares its chunks of a generation as soon as it has closed that in memory',
    seed: 133,
    caughtBy: 'fixed-snapshots',
    data: (bugTarget) =>
      watchServed(bugTarget, (served) =>
        wrap(served['blocks']['closed']!, 'open', (open) => (generation, index) => {
          served.map.store.shareBelow!(generation + 1);
          return open(generation, index);
        }),
      ),
  },
  {
    name: 'immutable-handle-shares-chunks',
    mistake: 'opening an object as immutable shares the private chunks of its generation',
    seed: 6,
    caughtBy: 'fixed-snapshots',
    data: inCache((cache) => {
      const scopes = new Set<Scope>();
      wrap(cache, 'fill', (fill) => (data) => {
        scopes.add(data.scope);
        fill(data);
      });
      wrap(cache, 'immutableObject', (open) => (stored, isGuest) => {
        for (const scope of scopes) scope.sharedBelow = Math.max(scope.sharedBelow, stored.generation + 1);
        return open(stored, isGuest);
      });
    }),
  },
  {
    name: 'index-lists-private-chunks',
    mistake: 'the index files pass private chunks to the next process',
    seed: 9,
    caughtBy: 'flushed-survives-power-loss',
    data: inCache((cache) =>
      watchQueues(cache, (queues) => {
        queues.indexOf = ({ firstSlot, writtenSlots }, stamp) =>
          encodeIndex(stamp, queues.table, { first: firstSlot, length: writtenSlots }, () => true);
      }),
    ),
  },
  {
    name: 'cache-skips-checksums',
    mistake: 'a hit returns what the cache disk has read, without comparing its checksum',
    seed: 1,
    caughtBy: 'never-torn-nor-foreign',
    data: atArrival(({ buffer, checksums }) => {
      for (const at of checksums.keys())
        checksums[at] = crc32(buffer.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES));
    }),
  },
  {
    name: 'cache-reads-into-callers-buffer',
    mistake: "the cache disk reads into the caller's buffer, and so overwrites it after the deadline",
    seed: 11,
    caughtBy: 'buffers-are-released',
    data: atArrival(({ buffer, request }) => {
      const { offset, bytes } = request.ranges[0]!;
      bytes.set(buffer.subarray(offset % CHUNK_BYTES).subarray(0, bytes.byteLength));
    }),
  },
];
