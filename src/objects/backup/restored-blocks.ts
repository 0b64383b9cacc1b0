/**
 * Stores the pieces of a restore. Unlike an upload, it looks for an equal block before it writes one, so it needs no
 * space for duplicates. It shares a block only after comparing its bytes, so no id in a backup can select other data.
 */
import { BoundedMap, type Generation } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import { PageCache } from '../../mapper/index.ts';
import { type IndexCaller, objectCalls } from '../calls.ts';
import { digestOf, withoutTrailingZeros } from '../core/hashes.ts';
import { type HeldBlock, isDeduplicated, type NewPiece, type Piece, zeroPiece } from '../core/pieces.ts';
import { isDamageError } from '../damage/healer.ts';
import type { GenerationSource } from '../data/block-ids.ts';
import { ContentReader } from '../data/content-reader.ts';
import { contentOfPiece, readRange } from './contents.ts';
import type { PieceRow } from './rows.ts';

/** A directory store keeps the blocks of a generation in one directory. */
const GENERATION_BLOCKS = 2 ** 19;
const HELD_BYTES = 48 << 20;

export class RestoredBlocks {
  readonly reader: ContentReader;
  private readonly index: IndexCaller;
  private readonly blockStore: BlockStore;
  private readonly generations: GenerationSource;
  /** Blocks by the id of their piece, for the copies that the hash index does not find. Open ones need no holder. */
  private readonly written = new BoundedMap<string, number>(GENERATION_BLOCKS);
  private readonly held = new BoundedMap<string, HeldBlock>(HELD_BYTES, ({ holder }) => holder.length + 200);
  private generation: Generation | null = null;
  private count = 0;

  constructor(index: IndexCaller, blockStore: BlockStore, generations: GenerationSource) {
    this.index = index;
    this.blockStore = blockStore;
    this.generations = generations;
    this.reader = new ContentReader({ blockStore, pageCache: new PageCache(), index: objectCalls(index) });
  }

  get isFull(): boolean {
    return this.count >= GENERATION_BLOCKS;
  }

  /** Must precede `store`. */
  async open(): Promise<Generation> {
    this.generation ??= await this.generations.take();
    return this.generation;
  }

  /** The pieces that are not committed by now become garbage. */
  release(): void {
    if (this.generation !== null) this.generations.release(this.generation);
    [this.generation, this.count] = [null, 0];
    this.written.clear();
  }

  /** Offers a piece that the cluster has already to its copies. */
  offer(id: string, piece: NewPiece): void {
    const { shared } = piece;
    if (shared !== undefined && !isDeduplicated(piece)) this.held.set(id, shared);
  }

  /** Calls with the same id must not overlap, or each writes its own block. */
  async store(account: string, { id, isHashed }: PieceRow, data: Uint8Array): Promise<NewPiece> {
    const trimmed = withoutTrailingZeros(data);
    if (id === null || trimmed.byteLength === 0) return zeroPiece(data.byteLength);
    const generation = this.generation!;
    const twin = this.written.touch(id);
    const own = { generation, index: twin ?? 0 };
    const piece: Piece = { length: data.byteLength, block: own, ...digestOf(data, isHashed === true) };
    if (twin !== undefined && (await this.hasData(own, piece, data))) return piece;
    const shared = isDeduplicated(piece)
      ? await this.index('findBlock', { account, sha256: piece.sha256 })
      : this.held.get(id);
    if (shared && (await this.hasData(shared.block, piece, data))) return { ...piece, block: shared.block, shared };
    const index = this.count++;
    await this.blockStore.writeBlock(generation, index, trimmed);
    this.written.set(id, index);
    return { ...piece, block: { generation, index } };
  }

  private async hasData(block: ObjectName, piece: Piece, data: Uint8Array): Promise<boolean> {
    try {
      this.reader.evict(block);
      return (await readRange(this.reader, contentOfPiece({ ...piece, block }), 0, piece.length)).equals(data);
    } catch (error) {
      if (isDamageError(error)) return false;
      throw error;
    }
  }
}
