/** The verified chunks of a served backup. Concurrent reads of a chunk share one request. */
import { BoundedMap } from '../../base/index.ts';
import { ByteBudget } from '../byte-budget.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import type { ChunkFile } from '../chunks/chunks.ts';
import { ChunkReader } from '../chunks/reader.ts';
import { MAX_BYTES_IN_FLIGHT, PARALLEL_LOOKUPS } from '../context.ts';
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

export class ChunkCache {
  /** A chunk counts again after its eviction. */
  fetchedChunks = 0;
  private readonly reader: ChunkReader;
  private readonly chunks: BoundedMap<string, Buffer>;
  private readonly pending = new Map<string, Promise<Buffer | string>>();
  private readonly budget = new ByteBudget(MAX_BYTES_IN_FLIGHT, PARALLEL_LOOKUPS);

  constructor(target: Target, chunkCount: number, capacityBytes = CACHE_BYTES) {
    const chunks = target.listsByPrefix ? new BackgroundIndex(target) : new ChunkIndex(target);
    this.reader = new ChunkReader({ target, chunks }, chunkCount);
    this.chunks = new BoundedMap(capacityBytes, ({ length }) => length);
  }

  get pendingChunks(): number {
    return this.pending.size;
  }

  /** Like `ChunkReader.read`. No failure is cached, because a later backup may repair the chunk. */
  async read(hash: string, lengthBytes: number): Promise<Buffer | string> {
    const key = `${hash}/${lengthBytes}`;
    const known = this.chunks.touch(key) ?? this.pending.get(key);
    if (known !== undefined) return known;
    const fetching = this.fetch(hash, lengthBytes)
      .then((chunk) => (typeof chunk === 'string' ? chunk : this.chunks.set(key, chunk)))
      .finally(() => this.pending.delete(key));
    this.pending.set(key, fetching);
    return fetching;
  }

  private async fetch(hash: string, lengthBytes: number): Promise<Buffer | string> {
    // After a task that rejects, the budget would fail all later ones.
    const [read] = await this.budget.run(lengthBytes, () => Promise.allSettled([this.reader.read(hash, lengthBytes)]));
    if (read.status === 'rejected') throw read.reason;
    this.fetchedChunks++;
    return read.value;
  }
}
