/** The cache of a served backup. */
import { ChunkCache } from '../chunks/cache.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import type { ChunkFile } from '../chunks/chunks.ts';
import { ChunkReader } from '../chunks/reader.ts';
import type { Target } from '../target/target.ts';

const CACHE_BYTES = 256 * 1024 ** 2;

/** A guest must not wait for the listing of a bucket. Meanwhile, `ChunkReader` looks up each chunk by its hash. */
class BackgroundIndex extends ChunkIndex {
  override async copiesOf(hash: string): Promise<ChunkFile[]> {
    // The next read repeats a listing that has failed.
    void Promise.allSettled([this.prefersListing().then((isCheaper) => (isCheaper ? super.copiesOf(hash) : []))]);
    return this.cachedCopiesOf(hash);
  }
}

export function createServingCache(target: Target, chunkCount: number, capacityBytes = CACHE_BYTES): ChunkCache {
  const chunks = target.listsByPrefix ? new BackgroundIndex(target) : new ChunkIndex(target);
  return new ChunkCache(new ChunkReader({ target, chunks }, chunkCount), capacityBytes);
}
