/**
 * The bytes of objects, in the process of a gateway: it writes blocks straight to the store, and reads them from there.
 */
import { randomBytes } from 'node:crypto';
import { assert, type Clock, EMPTY, type Generation, readAhead } from '../../base/index.ts';
import { type BlockStore, type ObjectName, storeCall } from '../../blocker/index.ts';
import type { PageCache } from '../../mapper/index.ts';
import { readSnapshot } from '../../volume/index.ts';
import type { Refused } from '../calls.ts';
import type { FileData, ObjectRecord } from '../core/records.ts';
import { type BlockNames, NameStock, type UploadNames } from './block-names.ts';
import { BLOCK_BYTES, BodyBlocks } from './body-blocks.ts';
import { Memory } from './memory.ts';

/**
 * Files of up to so many blocks share a generation. A larger one may be the image of a disk, whose blocks begin with 0.
 */
const FEW_BLOCKS = 4;
/** What all downloads hold at a time; where there are many, each reads in smaller pieces. */
const DOWNLOAD_BYTES = 256 << 20;
const LARGEST_PIECE_BYTES = 1 << 20;
const SMALLEST_PIECE_BYTES = 64 << 10;

/** Under which names something is committed. */
export interface CommitNames {
  readonly upload: string;
  readonly generation: Generation;
}

export interface Written extends FileData, CommitNames {
  readonly etag: string;
}

export interface ObjectDataOptions {
  readonly blockStore: BlockStore;
  readonly names: BlockNames;
  readonly clock: Clock;
  readonly pageCache: PageCache;
  /** What all uploads hold at a time: each has up to two blocks under way. */
  readonly uploadBytes: number;
}

export class ObjectData {
  private readonly options: ObjectDataOptions;
  private readonly names: NameStock;
  private readonly memory: Memory;
  private downloads = 0;

  constructor(options: ObjectDataOptions) {
    this.options = options;
    this.names = new NameStock(options.names, options.clock, options.blockStore.uploads);
    this.memory = new Memory(options.uploadBytes, BLOCK_BYTES);
  }

  /**
   * Has a body committed once all of it is durable; not at all when it has another length than the client has said,
   * which is null when it has not. The upload memory is shared fairly between tenants.
   */
  async write<Result extends object>(
    body: AsyncIterable<Uint8Array>,
    length: number | null,
    commit: (written: Written) => Promise<Result | Refused>,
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
      return await this.named(count, async ({ generation, first: from, ...names }) => {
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

  /** Has something committed that needs no new blocks. */
  copy<Result extends object>(commit: (names: CommitNames) => Promise<Result | Refused>): Promise<Result | Refused> {
    return this.named(0, ({ upload, generation }) => commit({ upload, generation }));
  }

  /** For blocks of a disk: `work` writes them under a generation of their own, and has them committed. */
  async owning<Result>(work: (generation: Generation) => Promise<Result>): Promise<Result> {
    const { generation, end } = await this.names.take(null);
    try {
      return await work(generation);
    } finally {
      end(false);
    }
  }

  private async named<Result extends object>(
    count: number,
    commit: (names: CommitNames & Pick<UploadNames, 'first'>) => Promise<Result | Refused>,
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

  /** Writes a block while the next one comes in. Returns how many there were. */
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
        // Looked at when the next one is there.
        writing.catch(() => undefined);
        count++;
      }
      await writing;
      return count;
    } finally {
      // The store has its bytes until then; whoever is told of its failure has been.
      await writing.catch(() => undefined);
    }
  }

  /**
   * The bytes from `start` up to `end`, which is not among them. Those of a piece are good until the next one is asked
   * for.
   */
  async *read(
    data: FileData & Partial<Pick<ObjectRecord, 'snapshot'>>,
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
    // One is sent while the other is filled.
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

  private pieceAt({ blockBytes }: FileData, offset: number, end: number): number {
    const share = DOWNLOAD_BYTES / 2 / Math.max(1, this.downloads);
    const pieceBytes = Math.min(LARGEST_PIECE_BYTES, Math.max(SMALLEST_PIECE_BYTES, 2 ** Math.floor(Math.log2(share))));
    return Math.min(pieceBytes - (offset % pieceBytes), blockBytes - (offset % blockBytes), end - offset);
  }

  private async fill({ blocks, blockBytes }: FileData, offset: number, into: Uint8Array): Promise<Uint8Array> {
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

function blockAt(runs: FileData['blocks'], place: number): ObjectName {
  let before = 0;
  for (const { generation, first, count } of runs) {
    if (place < before + count) return { generation, index: first + place - before };
    before += count;
  }
  assert(false, 'a file has all of its blocks');
}
