/** Computes block hashes from the data of objects and snapshots. */
import { createHash, type Hash } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { SUB_BLOCKS } from '../../mapper/index.ts';
import { diffPage } from '../../volume/index.ts';
import { withoutTrailingZeros } from '../core/hashes.ts';
import { HASHMAP_PAGE_BYTES, type SnapshotMap } from '../core/hashmaps.ts';
import type { ByteRange } from '../core/manifests.ts';
import { BLOCK_BYTES, ZERO_HASH } from '../core/pieces.ts';

const ZEROS = Buffer.alloc(64 << 10);

/** Yields the bytes from `start` to `end`, exclusive. */
export type RangeReader = (start: number, end: number) => AsyncIterable<Uint8Array>;

/** Computes `blockHash` from the chunks of a block. */
class BlockHasher {
  private readonly hash: Hash = createHash('sha256');
  /** The zeros after the last data, which count only if more data follows. */
  private zeros = 0;

  update(chunk: Uint8Array): void {
    const data = withoutTrailingZeros(chunk);
    if (data.byteLength > 0) {
      for (; this.zeros > 0; this.zeros -= Math.min(this.zeros, ZEROS.length))
        this.hash.update(ZEROS.subarray(0, this.zeros));
      this.hash.update(data);
    }
    this.zeros += chunk.byteLength - data.byteLength;
  }

  digest(): string {
    return this.hash.digest('hex');
  }
}

/** Yields the hash of each block of a range, which starts at a block boundary. */
export async function* hashBlocks(read: RangeReader, { start, end }: ByteRange): AsyncGenerator<string> {
  let [hasher, offset] = [new BlockHasher(), start];
  for await (const chunk of read(start, end)) {
    for (let at = 0; at < chunk.byteLength; ) {
      const part = chunk.subarray(at, at + BLOCK_BYTES - (offset % BLOCK_BYTES));
      hasher.update(part);
      at += part.byteLength;
      offset += part.byteLength;
      if (offset % BLOCK_BYTES !== 0 && offset !== end) continue;
      yield hasher.digest();
      hasher = new BlockHasher();
    }
  }
  if (offset !== end) throw new ArchipelagoError('corrupt', `the content ends at byte ${offset} instead of ${end}`);
}

const blocksIn = ({ start, end }: ByteRange): number => Math.ceil((end - start) / BLOCK_BYTES);

/** Yields the range that each page of a hashmap covers, from the page with the byte at `offset` on. */
export function* pageRanges(sizeBytes: number, offset = 0): Generator<ByteRange & { readonly page: number }> {
  for (let page = Math.floor(offset / HASHMAP_PAGE_BYTES); page * HASHMAP_PAGE_BYTES < sizeBytes; page++)
    yield { page, start: page * HASHMAP_PAGE_BYTES, end: Math.min(sizeBytes, (page + 1) * HASHMAP_PAGE_BYTES) };
}

export const zeroHashes = (range: ByteRange): string[] => new Array(blocksIn(range)).fill(ZERO_HASH);

/** Finds the blocks of a snapshot that are not holes. It reads only the map. */
export class AllocatedBlocks {
  private readonly store: BlockStore;
  private readonly map: SnapshotMap;
  private extents: { readonly offset: number; readonly length: number }[] = [];
  /** The sub-block at which the map is read next; null at its end. */
  private next: number | null = 0;

  constructor(store: BlockStore, map: SnapshotMap) {
    this.store = store;
    this.map = map;
  }

  /** Returns the range of each such block in `range`. The ranges of successive calls must ascend. */
  async within({ start, end }: ByteRange): Promise<ByteRange[]> {
    const blocks: ByteRange[] = [];
    for (let from = start; from < end; from += BLOCK_BYTES) {
      const offset = await this.firstDataFrom(from);
      if (offset >= end) break;
      from = offset - (offset % BLOCK_BYTES);
      blocks.push({ start: from, end: Math.min(end, from + BLOCK_BYTES) });
    }
    return blocks;
  }

  private async firstDataFrom(offset: number): Promise<number> {
    const { root, sizeBytes, blockSizeBytes } = this.map;
    for (;;) {
      const [extent] = this.extents;
      if (extent !== undefined && extent.offset + extent.length > offset) return Math.max(offset, extent.offset);
      if (extent !== undefined) this.extents.shift();
      else if (this.next === null) return Number.POSITIVE_INFINITY;
      else {
        const start = Math.max(this.next, Math.floor(offset / (blockSizeBytes / SUB_BLOCKS)));
        const request = { from: null, to: root, sizeBytes, blockSizeBytes, start };
        // A comparison reports a missing page as `unavailable`, which suits only the map of a live volume.
        ({ extents: this.extents, next: this.next } = await diffPage(this.store, request).catch((error: Error) => {
          throw error.cause instanceof ArchipelagoError && error.cause.code === 'not-found' ? error.cause : error;
        }));
      }
    }
  }
}
