/** Cuts every kind of content into the pieces of a backup, and reads them. */

import { hash } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { PageCache } from '../../mapper/index.ts';
import { type DamageEntry, healingStamp } from '../../registry/index.ts';
import { diffPage } from '../../volume/index.ts';
import { type IndexCaller, objectCalls } from '../calls.ts';
import { classField } from '../core/classes.ts';
import type { ObjectKey } from '../core/keys.ts';
import { BLOCK_BYTES, hasPieces, type Piece } from '../core/pieces.ts';
import type { ObjectRecord } from '../core/records.ts';
import { numberOf } from '../core/versions.ts';
import { isDamageError } from '../damage/healer.ts';
import { type Content, ContentReader } from '../data/content-reader.ts';
import { UncheckedDamage } from '../data/unchecked-damage.ts';
import type { PieceRow } from './rows.ts';

/** 144 bits. */
const ID_LENGTH = 24;

/** A range of a snapshot, or of an object of version 0.3.0. Neither has checksums. */
interface UncheckedRange {
  readonly content: Content;
  readonly offset: number;
  readonly length: number;
  readonly owner: ObjectKey & { readonly version: number; readonly upload: string };
  readonly isDamaged: boolean;
}

/** Where the data of a piece is. It is opaque to the client. */
export type PieceSource = Piece | UncheckedRange;
export type ScannedPiece = PieceRow & { readonly source?: PieceSource; readonly isOfDisk?: boolean };

const idOf = (...parts: readonly (string | number)[]) => hash('sha256', parts.join(), 'base64url').slice(0, ID_LENGTH);

export const contentOfPiece = (piece: Piece): Content => ({
  size: piece.length,
  blockBytes: BLOCK_BYTES,
  blocks: [],
  pieces: [piece],
});

export async function readRange(
  reader: ContentReader,
  content: Content,
  offset: number,
  length: number,
): Promise<Buffer> {
  const data = Buffer.allocUnsafe(length);
  let filled = 0;
  for await (const chunk of reader.read(content, offset, offset + length)) {
    data.set(chunk, filled);
    filled += chunk.byteLength;
  }
  return data;
}

export class BackupContents {
  private readonly index: IndexCaller;
  private readonly blockStore: BlockStore;
  private readonly reader: ContentReader;
  private readonly damage: UncheckedDamage;

  constructor(index: IndexCaller, blockStore: BlockStore, damage: readonly DamageEntry[] = []) {
    this.damage = new UncheckedDamage(blockStore, damage);
    this.index = index;
    this.blockStore = blockStore;
    this.reader = new ContentReader({ blockStore, pageCache: new PageCache(), index: objectCalls(index) });
  }

  /** Reads piece lists and maps, but no block. */
  piecesOf(key: ObjectKey, record: ObjectRecord): AsyncGenerator<ScannedPiece> {
    return hasPieces(record) ? this.checkedPieces(key, record) : this.uncheckedPieces(key, record);
  }

  /** Returns the problem if the data is damaged, or if GC may have removed it. */
  async read(source: PieceSource): Promise<Uint8Array | string> {
    try {
      if (!('owner' in source)) return await readRange(this.reader, contentOfPiece(source), 0, source.length);
      if (source.isDamaged) return `the block at byte ${source.offset} is on record as damaged`;
      const data = await readRange(this.reader, source.content, source.offset, source.length);
      // If the version still exists, GC has removed none of the blocks that were read.
      const { upload, ...version } = source.owner;
      return (await this.index('findVersion', version))?.upload === upload ? data : 'it was replaced during the backup';
    } catch (error) {
      if (!isDamageError(error)) throw error;
      return error.message;
    }
  }

  private async *checkedPieces(key: ObjectKey, record: ObjectRecord): AsyncGenerator<ScannedPiece> {
    let offset = 0;
    for await (const { length, block, sha256, checksums, part, class: className } of this.reader.pieces(record, '')) {
      const row = { kind: 'piece', ...key, offset, length, ...(part && { part }) } as const;
      const source = { length, block, sha256: null, checksums, ...classField(className) };
      if (block === null) yield { ...row, id: null };
      else if (sha256 !== null) yield { ...row, id: idOf(sha256, length), isHashed: true, source };
      // A cluster whose disks were rolled back uses the name of a block again, but with other checksums.
      else yield { ...row, id: idOf(block.generation, block.index, checksums, length), source };
      offset += length;
    }
  }

  private async *uncheckedPieces(key: ObjectKey, record: ObjectRecord): AsyncGenerator<ScannedPiece> {
    const { size, blockBytes, blocks, snapshot, upload, etag } = record;
    const content = { size, blockBytes, blocks, snapshot };
    const owner = { ...key, version: numberOf(record), upload };
    // Copies have the same blocks, and must share them again.
    const identity = snapshot === null ? JSON.stringify([blocks, etag]) : upload;
    const damage = await this.damage.byRange(record);
    let offset = 0;
    for await (const extent of snapshot === null ? [{ offset: 0, length: size }] : this.mappedExtents(record)) {
      const start = extent.offset - (extent.offset % BLOCK_BYTES);
      if (start > offset) yield { kind: 'piece', ...key, offset, length: start - offset, id: null };
      for (offset = Math.max(offset, start); offset < extent.offset + extent.length; offset += BLOCK_BYTES) {
        const range = { offset, length: Math.min(BLOCK_BYTES, size - offset) };
        const entries = damage.get(offset) ?? [];
        const source = { content, ...range, owner, isDamaged: entries.some(({ isHealed }) => !isHealed) };
        // The piece of an earlier backup may have the damage that was healed.
        const id = idOf(identity, offset, ...entries.filter(({ isHealed }) => isHealed).map(healingStamp));
        yield { kind: 'piece', ...key, ...range, id, source, isOfDisk: snapshot !== null };
      }
    }
    if (offset < size) yield { kind: 'piece', ...key, offset, length: size - offset, id: null };
  }

  private async *mappedExtents({ snapshot, size: sizeBytes, blockBytes: blockSizeBytes }: ObjectRecord) {
    const maps = { from: null, to: snapshot!.root, sizeBytes, blockSizeBytes };
    try {
      for (let start: number | null = 0; start !== null; ) {
        const { extents, next } = await diffPage(this.blockStore, { ...maps, start });
        yield* extents.filter(({ zero }) => !zero);
        start = next;
      }
    } catch (error) {
      // A diff reports a missing page as `unavailable`, but that of a snapshot will not return.
      throw error instanceof ArchipelagoError && isDamageError(error.cause) ? error.cause : error;
    }
  }
}
