/** Reads the content of objects from the store, and verifies every byte of a piece before it is returned. */

import { ArchipelagoError, assert, type ChunkRead, readAhead, type SpareReads } from '../../base/index.ts';
import { type BlockStore, type ObjectName, storeCall } from '../../blocker/index.ts';
import type { PageCache } from '../../mapper/index.ts';
import { type KnownDamage, readSnapshot } from '../../volume/index.ts';
import type { PieceCalls } from '../calls.ts';
import { classField, classOf } from '../core/classes.ts';
import { findMismatch } from '../core/hashes.ts';
import { CHECKSUM_BYTES, hasPieces, type NewPiece, type Piece } from '../core/pieces.ts';
import type { ObjectBlocks, ObjectRecord } from '../core/records.ts';

/** The total memory of the two buffers that every download has. With many downloads, each reads smaller chunks. */
const DOWNLOAD_BYTES = 256 << 20;
const LARGEST_CHUNK_BYTES = 1 << 20;
/** All downloads share these, so a consumer must not modify a chunk. */
const ZEROS = Buffer.alloc(LARGEST_CHUNK_BYTES);
const DAMAGE_HINT = '`archipelago scrub run` names the damaged objects; upload them again';

export type Content = ObjectBlocks & Partial<Pick<ObjectRecord, 'snapshot' | 'class'>>;

export type TakeTurn = () => Promise<void> | undefined;
/** Passes chunks through, within the share of the account that reads them. */
export type Pace = (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/** For chunks that may be read without I/O, such as holes. Nothing else would interrupt their consumer. */
export async function* inTurns(chunks: AsyncIterable<Uint8Array>, takeTurn: TakeTurn | undefined) {
  for await (const chunk of chunks) {
    await takeTurn?.();
    yield chunk;
  }
}

export interface ContentReaderOptions {
  readonly blockStore: BlockStore;
  readonly pageCache: PageCache;
  readonly index: Pick<PieceCalls, 'pieces'>;
  /** Without them, a download has one read in flight. */
  readonly spareReads?: SpareReads;
  /** For copies of snapshots, which have no checksums. */
  readonly knownDamage?: KnownDamage;
}

/** A piece at its offset in the content. A block of version 0.3.0 has no checksums. */
interface Extent {
  readonly start: number;
  readonly piece: Piece | (Pick<Piece, 'length' | 'block' | 'class'> & { readonly checksums: null });
}

export class ContentReader {
  /** The number of reads that have failed a checksum. */
  mismatches = 0;
  private readonly options: ContentReaderOptions;
  private readonly onDamage: ((piece: Piece) => void) | undefined;
  private downloads = 0;

  /** `onDamage` receives each piece whose block is missing or fails a checksum. */
  constructor(options: ContentReaderOptions, onDamage?: (piece: Piece) => void) {
    this.onDamage = onDamage;
    this.options = options;
  }

  /**
   * Yields the bytes from `start` to `end`, exclusive. A chunk is valid until the next one is requested. Fails with
   * `corrupt` instead of yielding damaged bytes. `takeTurn` precedes the chunks that may need no I/O.
   */
  async *read(content: Content, start: number, end: number, takeTurn?: TakeTurn): AsyncGenerator<Uint8Array> {
    if (content.snapshot) {
      const snapshot = { root: content.snapshot.root, sizeBytes: content.size, blockSizeBytes: content.blockBytes };
      yield* inTurns(readSnapshot(snapshot, this.options, start, end), takeTurn);
      return;
    }
    const first = content.pieces?.[0];
    if (first !== undefined && start < end && end <= Math.min(first.length, CHECKSUM_BYTES)) {
      // A small object is one chunk, and needs no read-ahead.
      yield await this.readChunk(first, start, end, Buffer.allocUnsafe);
      return;
    }
    const extentAt = hasPieces(content) ? this.cursor(content) : (offset: number) => blockAt(content, offset);
    const plan = async (offset: number): Promise<ChunkRead> => {
      const { start: at, piece } = await extentAt(offset);
      const chunkBytes = this.chunkBytes();
      const from = offset - at;
      const to = Math.min(piece.length, end - at, from - (from % chunkBytes) + chunkBytes);
      return { length: to - from, read: (allocate) => this.readChunk(piece, from, to, allocate) };
    };
    this.downloads++;
    try {
      for await (const chunk of readAhead(start, end, plan, this.options.spareReads)) {
        if (chunk.buffer === ZEROS.buffer) await takeTurn?.();
        yield chunk;
      }
    } finally {
      this.downloads--;
    }
  }

  /** Must precede each verification of a block: a cached copy does not prove that the store still has it. */
  evict(block: ObjectName): void {
    this.options.blockStore.evict?.(block);
  }

  /** Resolves if the store has the content of the piece. */
  async verify(piece: Piece, pace: Pace = (chunks) => chunks): Promise<void> {
    if (piece.block !== null) this.evict(piece.block);
    const content = { size: piece.length, blockBytes: piece.length, blocks: [], pieces: [piece] };
    for await (const _ of pace(this.read(content, 0, piece.length)));
  }

  /**
   * Yields the pieces of the content, each ready for a request that shares its block. `holder` is that of the record,
   * for pieces that it contains itself.
   */
  async *pieces({ size, pieces = [], list }: ObjectBlocks, holder: string): AsyncGenerator<NewPiece> {
    let page = { pieces, holder };
    for (let offset = 0; offset < size; ) {
      if (list !== undefined) page = await this.options.index.pieces({ list, offset });
      assert(page.pieces.length > 0, 'the content consists of pieces');
      for (const piece of page.pieces) {
        const { block, length } = piece;
        yield block === null ? piece : { ...piece, shared: { block, holder: page.holder, ...classField(piece.class) } };
        offset += length;
      }
    }
  }

  /** Returns a function that finds the piece at an offset. Offsets must not decrease. */
  private cursor({ pieces: inline = [], list }: ObjectBlocks): (offset: number) => Promise<Extent> {
    let [start, pieces, place] = [0, inline, 0];
    return async (offset) => {
      for (;;) {
        const piece = pieces[place];
        if (piece === undefined) {
          assert(list !== undefined, 'an object has all of its pieces');
          ({ start, pieces } = await this.options.index.pieces({ list, offset }));
          place = 0;
        } else if (offset < start + piece.length) return { start, piece };
        else [start, place] = [start + piece.length, place + 1];
      }
    };
  }

  /** Returns the piece's bytes from `start` to `end`, which lie in one chunk. */
  private async readChunk(
    piece: Extent['piece'],
    start: number,
    end: number,
    allocate: (length: number) => Uint8Array,
  ): Promise<Uint8Array> {
    const { length, block } = piece;
    if (block === null) return ZEROS.subarray(0, end - start);
    const { classes } = this.options.blockStore;
    if (piece.class !== undefined || classes?.isInUse) classes?.expect(block.generation, classOf(piece));
    if (piece.checksums === null) return this.fill(block, start, allocate(end - start));
    const from = start - (start % CHECKSUM_BYTES);
    const to = Math.min(length, Math.ceil(end / CHECKSUM_BYTES) * CHECKSUM_BYTES);
    const units = await this.fill(block, from, allocate(to - from), piece);
    const mismatch = findMismatch(piece.checksums, from, units);
    if (mismatch === null) return units.subarray(start - from, end - from);
    this.mismatches++;
    // Otherwise the damaged bytes would outlast a repair of the store.
    this.evict(block);
    this.onDamage?.(piece);
    throw new ArchipelagoError(
      'corrupt',
      `block object ${block.index} of generation ${block.generation} fails its checksum at byte ${mismatch}`,
      { hint: DAMAGE_HINT },
    );
  }

  private chunkBytes(): number {
    const share = DOWNLOAD_BYTES / 2 / Math.max(1, this.downloads);
    return Math.min(LARGEST_CHUNK_BYTES, Math.max(CHECKSUM_BYTES, 2 ** Math.floor(Math.log2(share))));
  }

  private async fill(
    { generation, index }: ObjectName,
    offset: number,
    into: Uint8Array,
    piece?: Piece,
  ): Promise<Uint8Array> {
    const object = this.options.blockStore.immutableObject(generation, index);
    try {
      await storeCall((waiter) => object.read(offset, into, waiter));
    } catch (cause) {
      if (!(cause instanceof ArchipelagoError) || cause.code !== 'not-found') throw cause;
      if (piece !== undefined) this.onDamage?.(piece);
      // `not-found` would mean that the object itself does not exist.
      const message = `block object ${index} of generation ${generation} is missing`;
      throw new ArchipelagoError('corrupt', message, { cause, hint: DAMAGE_HINT });
    } finally {
      object.release();
    }
    return into;
  }
}

/** Returns the block of version 0.3.0 with the byte at `offset`. */
export function blockAt({ blocks, blockBytes, class: className }: Content, offset: number): Extent {
  const place = Math.floor(offset / blockBytes);
  let before = 0;
  for (const { generation, first, count } of blocks) {
    if (place < before + count) {
      const block = { generation, index: first + place - before };
      return {
        start: place * blockBytes,
        piece: { length: blockBytes, block, checksums: null, ...classField(className) },
      };
    }
    before += count;
  }
  assert(false, 'an object has all of its blocks');
}
