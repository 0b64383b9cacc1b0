/** Object data in the object gateway, which writes blocks directly to the store and reads them from there. */

import { type Clock, type Generation, SpareReads } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { HashmapCalls, NewContent, PieceCalls, Refused } from '../calls.ts';
import type { Classified } from '../core/classes.ts';
import { BLOCK_BYTES, type NewPiece } from '../core/pieces.ts';
import { Healer } from '../damage/healer.ts';
import { BlockIdAllocator, type BlockIdRange, type GenerationSource } from './block-ids.ts';
import { BodyBlocks } from './body-blocks.ts';
import { ClassDirectory } from './class-directory.ts';
import { type Content, ContentReader, type ContentReaderOptions, type Pace, type TakeTurn } from './content-reader.ts';
import type { DigestThreads } from './digest-threads.ts';
import { Hashmaps } from './hashmaps.ts';
import { ManifestMemory } from './manifest-memory.ts';
import { UploadMemory } from './memory.ts';
import { DraftRefused, PieceDraft } from './piece-draft.ts';
import { PieceWriter, type PieceWriterOptions } from './piece-writer.ts';
import type { ScanCalls } from './scanned-content.ts';
import { type BlockSink, storeBlocks } from './store-blocks.ts';
import type { StoredObject } from './stored-object.ts';
import { newUploadId } from './upload-ids.ts';
import { verifyObject } from './verification.ts';

/**
 * Objects of up to this many blocks share a generation. A larger one may be a disk image, which needs no placed map
 * entries if its blocks start at 0.
 */
const FEW_BLOCKS = 4;
/**
 * The further reads, of up to 1 MiB each, that all downloads share. Files need them too, because the kernel's
 * read-ahead ends with each block. They get only enough for one download: each read of a file occupies a thread of the
 * pool, which small requests also need.
 */
const SPARE_READS: Readonly<Record<BlockStore['kind'], number>> = { rados: 64, file: 6, memory: 0 };
/** The writes that an upload has in flight while few others need memory. */
const OVERLAPPED_WRITES = 3;

/** The ids under which an object is committed. */
export interface CommitIds {
  readonly upload: string;
  readonly generation: Generation;
}

export interface WrittenObject extends NewContent, CommitIds {
  readonly etag: string;
}

/** It must omit the default class. */
export interface UploadTarget extends Classified {
  /** The account that gets the object. */
  readonly account: string;
  /** That account's tenancy when the request was authorized, if it was looked up. */
  readonly tenancy?: number | undefined;
  /** The account whose share of the upload memory the request uses. */
  readonly tenant: string;
  /** False saves the time for SHA-256, and the object shares no block. */
  readonly isDeduplicated: boolean;
}

/** Stores all blocks of a body, and returns their number. */
type StoreAll = <Written>(sink: BlockSink<Written>) => Promise<number>;

/** Stores `length` bytes, at most one block, as a new piece. `fill` must set all of them. It is hashed by default. */
export type WritePiece = (
  length: number,
  fill: (bytes: Uint8Array) => Promise<void>,
  isHashed?: boolean,
) => Promise<NewPiece>;

export interface ObjectDataOptions extends ContentReaderOptions, PieceWriterOptions {
  readonly blockStore: BlockStore;
  readonly index: HashmapCalls & PieceCalls & ScanCalls;
  readonly threads?: DigestThreads;
  readonly names: GenerationSource;
  readonly clock: Clock;
  /** The total buffer memory of all uploads. Each receives one block while it writes others. */
  readonly uploadBytes: number;
}

export class ObjectData {
  readonly reader: ContentReader;
  readonly healer: Healer;
  readonly manifests = new ManifestMemory();
  readonly hashmaps: Hashmaps;
  readonly isEncrypted: boolean;
  readonly classes: ClassDirectory;
  private readonly writer: PieceWriter;
  private readonly options: ObjectDataOptions;
  /** By class. The key of the default one is undefined. */
  private readonly allocators = new Map<string | undefined, BlockIdAllocator>();
  private readonly memory: UploadMemory;

  constructor(options: ObjectDataOptions) {
    this.options = options;
    this.isEncrypted = options.blockStore.cipher !== undefined;
    this.healer = new Healer(options);
    const spareReads = new SpareReads(options.clock, SPARE_READS[options.blockStore.kind]);
    const { healer } = this;
    const knownDamage = healer.record.known;
    this.reader = new ContentReader({ ...options, spareReads, knownDamage }, (piece) => void healer.suspect(piece));
    this.hashmaps = new Hashmaps(options, this);
    this.writer = new PieceWriter(options, this.reader, this.healer);
    this.classes = new ClassDirectory(options.blockStore, options.clock);
    this.memory = new UploadMemory(options.uploadBytes, BLOCK_BYTES, options.threads !== undefined);
  }

  /**
   * Stores a body and calls `commit` once all of it is durable. Fails without a commit if its size differs from
   * `length`, unless that is null. The upload memory is shared fairly between tenants.
   */
  write<Result extends object>(
    body: AsyncIterable<Uint8Array>,
    length: number | null,
    commit: (written: WrittenObject) => Promise<Result | Refused>,
    target: UploadTarget,
  ): Promise<Result | Refused> {
    return this.receive(body, length, target, async (storeAll, { upload, generation }, blocks) => {
      const content = await this.storePieces(storeAll, target, { upload, generation });
      return commit({ upload, generation, ...content, etag: blocks.md5() });
    });
  }

  /** Stores each block of a body by itself, and calls `commit` for one after the other. */
  writeBlocks(
    body: AsyncIterable<Uint8Array>,
    length: number | null,
    { account, ...classified }: Pick<UploadTarget, 'account' | 'class'>,
    commit: (piece: NewPiece, generation: Generation) => Promise<Refused | null>,
  ): Promise<{ readonly count: number } | Refused> {
    return this.receive(body, length, { tenant: account, ...classified }, async (storeAll, { generation }) => ({
      count: await storeAll({
        write: (block, bytes) => this.writer.write(block, bytes, true, classified.class),
        record: async (piece) => {
          const deduplicated = await this.writer.deduplicate(piece, account, { findPending: () => undefined });
          const refusal = await commit(deduplicated, generation);
          if (refusal !== null) throw new DraftRefused(refusal);
        },
      }),
    }));
  }

  /** Calls `use` with the ids for the blocks of a body, and a function that stores all of them. */
  private async receive<Result extends object>(
    body: AsyncIterable<Uint8Array>,
    length: number | null,
    { tenant, class: className }: Pick<UploadTarget, 'tenant' | 'class'>,
    use: (storeAll: StoreAll, ids: CommitIds, blocks: BodyBlocks) => Promise<Result | Refused>,
  ): Promise<Result | Refused> {
    const { memory } = this;
    const { kind } = this.options.blockStore;
    const uploads = this.gateOf(className);
    const { clock, threads } = this.options;
    // Further writes hide the latency of the network, and keep the hashing threads busy.
    const overlaps = kind === 'rados' || threads !== undefined;
    const maxWrites = () => (overlaps && memory.isPlentiful ? OVERLAPPED_WRITES : 1);
    if (uploads !== undefined) await uploads.admitData(length ?? 0);
    const blocks = new BodyBlocks({ body, length, memory, tenant, clock, threads });
    try {
      const first = await blocks.next();
      const isOne = first === null || first.byteLength < BLOCK_BYTES;
      const count =
        length === null && !isOne
          ? Number.POSITIVE_INFINITY
          : Math.ceil((length ?? first?.byteLength ?? 0) / BLOCK_BYTES);
      return await this.withIds(count, className, (ids) => {
        const firstBlock = { generation: ids.generation, index: ids.first };
        return use((sink) => storeBlocks(firstBlock, first, blocks, sink, maxWrites), ids, blocks);
      });
    } finally {
      await blocks.end();
    }
  }

  private async storePieces(
    storeAll: StoreAll,
    { account, tenancy, isDeduplicated, class: className }: UploadTarget,
    { upload, generation }: CommitIds,
  ): Promise<NewContent> {
    const ids = { account, tenancy, list: upload, generation };
    const draft = new PieceDraft(this.options.index, ids, (pieces) => this.writer.deduplicateRest(pieces, account));
    await storeAll({
      write: (block, bytes) => this.writer.write(block, bytes, isDeduplicated, className),
      record: async (piece) => draft.add(await this.writer.deduplicate(piece, account, draft)),
    });
    return draft.finish();
  }

  /**
   * Calls `commit` for new content of `account` whose blocks are all in the store already. The result is the refusal
   * `stale-source` if the holder of a block has released it meanwhile.
   */
  assemble<Result extends object>(
    account: string,
    pieces: AsyncIterable<NewPiece> | Iterable<NewPiece>,
    commit: (assembled: NewContent & CommitIds) => Promise<Result | Refused>,
    { tenancy }: Pick<UploadTarget, 'tenancy'> = {},
  ): Promise<Result | Refused> {
    return this.withIds(0, undefined, async ({ upload, generation }) => {
      const draft = new PieceDraft(this.options.index, { account, tenancy, list: upload, generation });
      for await (const piece of pieces) await draft.add(piece);
      return commit({ upload, generation, ...(await draft.finish()) });
    });
  }

  /** Like `assemble`, for content of which some blocks must be written: at most `maxBlocks`. */
  assembleWriting<Result extends object>(
    { account, tenancy, tenant, class: className }: UploadTarget,
    pieces: (write: WritePiece) => AsyncIterable<NewPiece>,
    commit: (assembled: NewContent & CommitIds) => Promise<Result | Refused>,
    maxBlocks = Number.POSITIVE_INFINITY,
  ): Promise<Result | Refused> {
    return this.withIds(maxBlocks, className, async ({ upload, generation, first }) => {
      const draft = new PieceDraft(this.options.index, { account, tenancy, list: upload, generation });
      let index = first;
      const write: WritePiece = async (length, fill, isHashed = true) => {
        const block = { generation, index: index++ };
        const bytes = await this.memory.take(length, tenant);
        const writing = fill(bytes).then(() => this.writer.write(block, bytes, isHashed, className));
        return this.writer.deduplicate(await writing.finally(() => this.memory.give(bytes, tenant)), account, draft);
      };
      for await (const piece of pieces(write)) await draft.add(piece);
      return commit({ upload, generation, ...(await draft.finish()) });
    });
  }

  /** Calls `commit` for an object that needs no new blocks. */
  copy<Result extends object>(commit: (names: CommitIds) => Promise<Result | Refused>): Promise<Result | Refused> {
    return this.withIds(0, undefined, ({ upload, generation }) => commit({ upload, generation }));
  }

  /** Runs `work` with a generation of its own, in which it writes and commits the blocks of a disk. */
  async withGeneration<Result>(work: (generation: Generation) => Promise<Result>): Promise<Result> {
    const { generation, end } = await this.allocatorOf(undefined).take(null);
    try {
      return await work(generation);
    } finally {
      end(false);
    }
  }

  private async withIds<Result extends object>(
    count: number,
    className: string | undefined,
    commit: (names: CommitIds & Pick<BlockIdRange, 'first'>) => Promise<Result | Refused>,
  ): Promise<Result | Refused> {
    const { generation, first, end } = await this.allocatorOf(className).take(count <= FEW_BLOCKS ? count : null);
    let isRefused = false;
    try {
      const upload = newUploadId();
      const result = await commit({ upload, generation, first }).catch((error: unknown) => {
        if (error instanceof DraftRefused) return error.refusal;
        throw error;
      });
      isRefused = 'refused' in result && result.refused === 'closed';
      return result;
    } finally {
      end(isRefused);
    }
  }

  private gateOf(className: string | undefined): BlockStore['uploads'] {
    const { classes, uploads } = this.options.blockStore;
    return className === undefined || classes === undefined ? uploads : classes.gateOf(className);
  }

  private allocatorOf(className: string | undefined): BlockIdAllocator {
    const { names, clock } = this.options;
    const allocator = this.allocators.get(className) ?? new BlockIdAllocator(names, clock, this.gateOf(className));
    this.allocators.set(className, allocator);
    return allocator;
  }

  /** See `BlockIdAllocator.retireShared`. */
  async retireSharedGeneration(): Promise<void> {
    await Promise.all(Array.from(this.allocators.values(), (allocator) => allocator.retireShared()));
  }

  /** See `verifyObject`. */
  async verify(object: StoredObject, progress: (bytes: number) => void, pace?: Pace): Promise<boolean> {
    const isIntact = await verifyObject({ ...this.options, healer: this.healer, pace }, object, progress);
    if (!isIntact) this.reader.mismatches++;
    return isIntact;
  }

  /** See `ContentReader.read`. */
  read(content: Content, start: number, end: number, takeTurn?: TakeTurn): AsyncGenerator<Uint8Array> {
    return this.reader.read(content, start, end, takeTurn);
  }
}
