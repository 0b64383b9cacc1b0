/** Verified chunks that several reads need. Concurrent reads of a chunk share one request. */
import { BoundedMap } from '../../base/index.ts';
import { ByteBudget } from '../byte-budget.ts';
import { MAX_BYTES_IN_FLIGHT, PARALLEL_LOOKUPS } from '../context.ts';
import type { ChunkReader } from './reader.ts';

const DEFAULT_CAPACITY_BYTES = 96 * 1024 ** 2;

export class ChunkCache {
  /** A chunk counts again after its eviction. */
  fetchedChunks = 0;
  private readonly reader: ChunkReader;
  private readonly chunks: BoundedMap<string, Buffer>;
  private readonly pending = new Map<string, Promise<Buffer | string>>();
  private readonly budget = new ByteBudget(MAX_BYTES_IN_FLIGHT, PARALLEL_LOOKUPS);

  constructor(reader: ChunkReader, capacityBytes = DEFAULT_CAPACITY_BYTES) {
    this.reader = reader;
    this.chunks = new BoundedMap(capacityBytes, ({ length }) => length);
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
