/** The counters that prove that a run uses the disk cache. Observing does not change the run. */
import { CHUNK_BYTES } from '../../../../src/blocker/chunk-table.ts';
import type { HitRequest } from '../../../../src/blocker/disk-cache/hits.ts';
import { SHARED } from '../../../../src/blocker/disk-cache/scope.ts';
import type { Segment } from '../../../../src/blocker/disk-cache/segment.ts';
import type { SegmentQueues } from '../../../../src/blocker/disk-cache/segment-queues.ts';
import { isAligned } from '../../../../src/blocker/disk-cache/widened-read.ts';
import type { DiskCache } from '../../../../src/blocker/index.ts';
import { wrap } from '../bugs/bug.ts';

/** Calls `opened` whenever the cache starts with new queues, before they have any chunk. */
export function watchQueues(cache: DiskCache, opened: (queues: SegmentQueues) => void): void {
  const open = cache['open'].bind(cache);
  cache['open'] = () => {
    open();
    opened(cache['content']!.queues);
  };
}

export class CacheWatch {
  readonly counts = {
    /** Of a chunk that only its ownership may read. */
    privateHits: 0,
    /** Of a chunk that this process has read from an immutable object. */
    sharedHits: 0,
    /** Of a chunk that was private until a snapshot. */
    hitsAfterSnapshot: 0,
    /** Of a chunk that an earlier process has cached. */
    hitsAfterRestart: 0,
    /** The hits of any kind that have read the cache disk. */
    diskHits: 0,
    lateCacheReads: 0,
    damagedCacheReads: 0,
    cacheEvictions: 0,
    cacheDrops: 0,
    movedChunks: 0,
    widenedReads: 0,
  };
  private readonly loaded = new WeakSet<Segment>();

  watch(cache: DiskCache): void {
    const { counts } = this;
    watchQueues(cache, (queues) => {
      wrap(queues, 'load', (load) => (...parameters) => {
        const segment = load(...parameters);
        this.loaded.add(segment);
        return segment;
      });
      wrap(queues, 'move', (move) => (...parameters) => {
        counts.movedChunks++;
        return move(...parameters);
      });
      wrap(queues, 'evict', (evict) => (segment) => {
        counts.cacheEvictions++;
        evict(segment);
      });
    });
    wrap(cache, 'evictAll', (evictAll) => () => {
      if (cache.status().usedBytes > 0) counts.cacheDrops++;
      evictAll();
    });
    wrap(cache, 'read', (read) => (request) => {
      const outcome = read(request);
      if (outcome === 'miss' && request.policy !== 'never' && !request.ranges.every(isAligned)) counts.widenedReads++;
      if (outcome === 'miss') return outcome;
      const kind = this.classify(cache['content']!.queues, request);
      if (outcome === 'hit') counts[kind]++;
      wrap(request, 'cacheDone', (cacheDone) => (end) => {
        counts[end === 'hit' ? kind : end === 'late' ? 'lateCacheReads' : 'damagedCacheReads']++;
        if (end === 'hit') counts.diskHits++;
        cacheDone(end);
      });
      return outcome;
    });
  }

  /** Classifies a hit by its first chunk. */
  private classify(queues: SegmentQueues, { name, ranges }: HitRequest): keyof CacheWatch['counts'] {
    const slot = queues.table.find(name, Math.floor(ranges[0]!.offset / CHUNK_BYTES));
    const segment = queues.segmentOf(slot)!;
    const origin = segment.scopes[queues.table.scopes[slot]!]!;
    if (this.loaded.has(segment)) return 'hitsAfterRestart';
    if (origin === SHARED) return 'sharedHits';
    return origin.isShared(name.generation) ? 'hitsAfterSnapshot' : 'privateHits';
  }
}
