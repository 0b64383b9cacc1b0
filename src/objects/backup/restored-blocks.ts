/**
 * Stores the pieces of a restore. Unlike an upload, it looks for an equal block before it writes one, so it needs no
 * space for duplicates. It shares a block only after comparing its bytes, so no id in a backup can select other data.
 */

import { BoundedMap, type Generation } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import { PageCache } from '../../mapper/index.ts';
import { type IndexCaller, objectCalls } from '../calls.ts';
import { type Classified, classField, classOf } from '../core/classes.ts';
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

/** The blocks that a restore is writing in one class. */
interface OpenGeneration {
  readonly generation: Generation;
  count: number;
}

/** Equal pieces share a block only within a class. */
const keyOf = (id: string, target: Classified) => `${classOf(target)}/${id}`;

export class RestoredBlocks {
  readonly reader: ContentReader;
  private readonly index: IndexCaller;
  private readonly blockStore: BlockStore;
  private readonly generations: GenerationSource;
  /** Blocks by the id of their piece, for the copies that the hash index does not find. Open ones need no holder. */
  private readonly written = new BoundedMap<string, number>(GENERATION_BLOCKS);
  private readonly held = new BoundedMap<string, HeldBlock>(HELD_BYTES, ({ holder }) => holder.length + 200);
  /** By class. */
  private readonly opened = new Map<string, OpenGeneration>();

  constructor(index: IndexCaller, blockStore: BlockStore, generations: GenerationSource) {
    this.index = index;
    this.blockStore = blockStore;
    this.generations = generations;
    this.reader = new ContentReader({ blockStore, pageCache: new PageCache(), index: objectCalls(index) });
  }

  get isFull(): boolean {
    return [...this.opened.values()].some(({ count }) => count >= GENERATION_BLOCKS);
  }

  /** Must precede `store` and `generationOf` for these classes. Calls must not overlap. */
  async open(targets: readonly Classified[]): Promise<void> {
    for (const className of targets.map(classOf))
      if (!this.opened.has(className))
        this.opened.set(className, { generation: await this.generations.take(), count: 0 });
  }

  generationOf(target: Classified): Generation {
    return this.opened.get(classOf(target))!.generation;
  }

  /** The pieces that are not committed by now become garbage. */
  release(): void {
    for (const { generation } of this.opened.values()) this.generations.release(generation);
    this.opened.clear();
    this.written.clear();
  }

  /** Offers a piece that the cluster has already to its copies. */
  offer(id: string, piece: NewPiece): void {
    const { shared } = piece;
    if (shared !== undefined && !isDeduplicated(piece)) this.held.set(keyOf(id, piece), shared);
  }

  /** Calls with the same id must not overlap, or each writes its own block. */
  async store(account: string, { id, isHashed }: PieceRow, data: Uint8Array, target: Classified): Promise<NewPiece> {
    const trimmed = withoutTrailingZeros(data);
    if (id === null || trimmed.byteLength === 0) return zeroPiece(data.byteLength);
    const open = this.opened.get(classOf(target))!;
    const { generation } = open;
    const [key, classified] = [keyOf(id, target), classField(target.class)];
    const twin = this.written.touch(key);
    const own = { generation, index: twin ?? 0 };
    const piece: Piece = { length: data.byteLength, block: own, ...digestOf(data, isHashed === true), ...classified };
    if (twin !== undefined && (await this.hasData(own, piece, data))) return piece;
    const shared = isDeduplicated(piece)
      ? await this.index('findBlock', { account, sha256: piece.sha256, ...classified })
      : this.held.get(key);
    if (shared && (await this.hasData(shared.block, piece, data))) return { ...piece, block: shared.block, shared };
    const index = open.count++;
    await this.blockStore.writeBlock(generation, index, trimmed, target.class);
    this.written.set(key, index);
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
