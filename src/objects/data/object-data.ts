/** Object data in the object gateway, which writes blocks directly to the store and reads them from there. */
import { randomBytes } from 'node:crypto';
import { assert, type Clock, EMPTY, type Generation, readAhead } from '../../base/index.ts';
import { type BlockStore, type ObjectName, storeCall } from '../../blocker/index.ts';
import type { PageCache } from '../../mapper/index.ts';
import { readSnapshot } from '../../volume/index.ts';
import type { Refused } from '../calls.ts';
import type { ObjectBlocks, ObjectRecord } from '../core/records.ts';
import { BlockIdAllocator, type BlockIdRange, type GenerationSource } from './block-ids.ts';
import { BLOCK_BYTES, BodyBlocks } from './body-blocks.ts';
import { UploadMemory } from './memory.ts';

/**
 * Objects of up to this many blocks share a generation. A larger one may be a disk image, whose blocks must start at 0.
 */
const FEW_BLOCKS = 4;
/** The total buffer memory of all downloads. With many downloads, each reads smaller chunks. */
const DOWNLOAD_BYTES = 256 << 20;
const LARGEST_PIECE_BYTES = 1 << 20;
const SMALLEST_PIECE_BYTES = 64 << 10;

/** The ids under which an object is committed. */
export interface CommitIds {
  readonly upload: string;
  readonly generation: Generation;
}

export interface WrittenObject extends ObjectBlocks, CommitIds {
  readonly etag: string;
}

export interface ObjectDataOptions {
  readonly blockStore: BlockStore;
  readonly names: GenerationSource;
  readonly clock: Clock;
  readonly pageCache: PageCache;
  /** The total buffer memory of all uploads. Each has up to two blocks in flight. */
  readonly uploadBytes: number;
}

export class ObjectData {
  private readonly options: ObjectDataOptions;
  private readonly names: BlockIdAllocator;
  private readonly memory: UploadMemory;
  private downloads = 0;

  constructor(options: ObjectDataOptions) {
    this.options = options;
    this.names = new BlockIdAllocator(options.names, options.clock, options.blockStore.uploads);
    this.memory = new UploadMemory(options.uploadBytes, BLOCK_BYTES);
  }

  /**
   * Stores a body and calls `commit` once all of it is durable. Fails without a commit if its size differs from
   * `length`, unless that is null. The upload memory is shared fairly between tenants.
   */
  async write<Result extends object>(
    body: AsyncIterable<Uint8Array>,
    length: number | null,
    commit: (written: WrittenObject) => Promise<Result | Refused>,
    tenant?: string,
  ): Promise<Result | Refused> {
    const { memory } = this;
    const { uploads } = this.options.blockStore;
    if (uploads !== undefined) await uploads.admitData(length ?? 0);
    const blocks = new BodyBlocks({ body, length, memory, tenant, clock: this.options.clock });
    try {
      const first = await blocks.next();
      const isOne = first === null || first.byteLength < BLOCK_BYTES;
      const count =
        length === null && !isOne
          ? Number.POSITIVE_INFINITY
          : Math.ceil((length ?? first?.byteLength ?? 0) / BLOCK_BYTES);
      return await this.withIds(count, async ({ generation, first: from, ...names }) => {
        const written = await this.store(generation, from, first, blocks);
        const runs = written === 0 ? [] : [{ generation, first: from, count: written }];
        return commit({
          ...names,
          generation,
          size: blocks.size,
          blockBytes: BLOCK_BYTES,
          blocks: runs,
          etag: blocks.md5(),
        });
      });
    } finally {
      await blocks.end();
    }
  }

  /** Calls `commit` for an object that needs no new blocks. */
  copy<Result extends object>(commit: (names: CommitIds) => Promise<Result | Refused>): Promise<Result | Refused> {
    return this.withIds(0, ({ upload, generation }) => commit({ upload, generation }));
  }

  /** Runs `work` with a generation of its own, in which it writes and commits the blocks of a disk. */
  async withGeneration<Result>(work: (generation: Generation) => Promise<Result>): Promise<Result> {
    const { generation, end } = await this.names.take(null);
    try {
      return await work(generation);
    } finally {
      end(false);
    }
  }

  private async withIds<Result extends object>(
    count: number,
    commit: (names: CommitIds & Pick<BlockIdRange, 'first'>) => Promise<Result | Refused>,
  ): Promise<Result | Refused> {
    const { generation, first, end } = await this.names.take(count <= FEW_BLOCKS ? count : null);
    let isRefused = false;
    try {
      const result = await commit({ upload: randomBytes(12).toString('base64url'), generation, first });
      isRefused = 'refused' in result && result.refused === 'closed';
      return result;
    } finally {
      end(isRefused);
    }
  }

  /** Writes each block while the next one is received. Returns the number of blocks. */
  private async store(
    generation: Generation,
    from: number,
    first: Uint8Array | null,
    blocks: BodyBlocks,
  ): Promise<number> {
    let count = 0;
    let writing: Promise<void> = Promise.resolve();
    try {
      for (let block = first; block !== null; block = await blocks.next()) {
        await writing;
        const bytes = block;
        // A failed write must return its memory too: this upload may be waiting for memory for its next block.
        writing = this.options.blockStore.writeBlock(generation, from + count, bytes).finally(() => blocks.written());
        // The error is thrown when the next block has arrived.
        writing.catch(() => undefined);
        count++;
      }
      await writing;
      return count;
    } finally {
      // The store uses the buffer until the write has settled. An error is already propagating.
      await writing.catch(() => undefined);
    }
  }

  /** Yields the bytes from `start` to `end`, exclusive. A chunk is valid until the next one is requested. */
  async *read(
    data: ObjectBlocks & Partial<Pick<ObjectRecord, 'snapshot'>>,
    start: number,
    end: number,
  ): AsyncGenerator<Uint8Array> {
    if (data.snapshot) {
      yield* readSnapshot(
        { root: data.snapshot.root, sizeBytes: data.size, blockSizeBytes: data.blockBytes },
        this.options,
        start,
        end,
      );
      return;
    }
    this.downloads++;
    // One buffer is sent while the other is filled.
    let [sent, filled] = [EMPTY, EMPTY];
    try {
      yield* readAhead(start, end, async (offset) => {
        const length = this.pieceAt(data, offset, end);
        [sent, filled] = [filled, sent.byteLength < length ? Buffer.allocUnsafeSlow(length) : sent];
        return this.fill(data, offset, filled.subarray(0, length));
      });
    } finally {
      this.downloads--;
    }
  }

  private pieceAt({ blockBytes }: ObjectBlocks, offset: number, end: number): number {
    const share = DOWNLOAD_BYTES / 2 / Math.max(1, this.downloads);
    const pieceBytes = Math.min(LARGEST_PIECE_BYTES, Math.max(SMALLEST_PIECE_BYTES, 2 ** Math.floor(Math.log2(share))));
    return Math.min(pieceBytes - (offset % pieceBytes), blockBytes - (offset % blockBytes), end - offset);
  }

  private async fill({ blocks, blockBytes }: ObjectBlocks, offset: number, into: Uint8Array): Promise<Uint8Array> {
    const { generation, index } = blockAt(blocks, Math.floor(offset / blockBytes));
    const object = this.options.blockStore.immutableObject(generation, index);
    try {
      await storeCall((waiter) => object.read(offset % blockBytes, into, waiter));
    } finally {
      object.release();
    }
    return into;
  }
}

function blockAt(runs: ObjectBlocks['blocks'], place: number): ObjectName {
  let before = 0;
  for (const { generation, first, count } of runs) {
    if (place < before + count) return { generation, index: first + place - before };
    before += count;
  }
  assert(false, 'an object has all of its blocks');
}
