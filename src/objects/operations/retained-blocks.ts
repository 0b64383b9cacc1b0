/**
 * The blocks that a hashmap retains from the object that it replaces. A piece with the hash is shared. Other content is
 * copied: that of a snapshot, whose blocks must not enter the object index, and pieces that do not align with blocks.
 */
import { type ObjectKey, objectKey } from '../core/keys.ts';
import { BLOCK_BYTES, type HeldBlock, hasPieces, holderOf, type NewPiece, type Piece } from '../core/pieces.ts';
import { isDamageError } from '../damage/healer.ts';
import type { WritePiece } from '../data/object-data.ts';
import type { Segment, StoredObject } from '../data/stored-object.ts';
import { openOther } from './context.ts';
import { SegmentError } from './large/segments.ts';
import { getObject, type ObjectContext } from './objects.ts';
import { pacedChunks } from './pacing.ts';
import { ObjectError } from './types.ts';

export class RetainedBlocks {
  /** By hash. */
  readonly pieces = new Map<string, Pick<Piece, 'length' | 'checksums'> & { readonly shared: HeldBlock }>();
  /** Whether the hashmap lists exactly the pieces of the replaced object. */
  isUnchanged = false;
  private readonly ranges = new Map<string, Omit<Segment, 'key'>>();
  private readonly verified = new Set<StoredObject>();
  private readonly context: ObjectContext;
  private readonly isWanted: (sha256: string) => boolean;
  private readonly progress: () => void;

  constructor(context: ObjectContext, isWanted: (sha256: string) => boolean, progress: () => void) {
    this.context = context;
    this.isWanted = isWanted;
    this.progress = progress;
  }

  /** Finds only what the client may read. It reads no data, and so uses a computed hashmap only if that is stored. */
  async find(bytes: number, hashes: readonly string[]): Promise<void> {
    const { core, found, resource } = this.context;
    if (found.object === null) return;
    try {
      const whole = await getObject(await openOther(this.context, 'read', resource));
      const segments = whole.large?.segments() ?? [{ key: resource, object: whole, start: 0, end: whole.bytes }];
      let sameBytes = 0;
      for await (const { key, object, start, end } of segments) {
        this.progress();
        if (key === null || end - start !== object.bytes) continue;
        const { record } = object;
        if (record?.merkle === undefined) await this.findRanges(key, object);
        if (record === undefined || !hasPieces(record)) continue;
        for await (const piece of core.data.reader.pieces(record, holderOf(objectKey(key)))) {
          if (piece.sha256 === hashes[sameBytes / BLOCK_BYTES]) sameBytes += piece.length;
          this.addPiece(piece);
        }
      }
      this.isUnchanged = sameBytes === bytes && whole.bytes === bytes;
      // This follows the walk, which fails if the client must not read one of the segments.
      if (whole.large !== undefined) await this.findRanges(resource, whole);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
    }
  }

  get hasRanges(): boolean {
    return this.ranges.size > 0;
  }

  canCopy(sha256: string): boolean {
    return this.ranges.has(sha256);
  }

  /** Returns null, and forgets the hash, unless the copy has it. */
  async copy(sha256: string, length: number, write: WritePiece): Promise<NewPiece | null> {
    const range = this.ranges.get(sha256);
    if (range === undefined) return null;
    const fill = async (bytes: Uint8Array) => {
      let at = 0;
      const chunks = range.object.read(range.start, Math.min(range.end, range.start + length));
      for await (const chunk of pacedChunks(this.context, chunks)) {
        bytes.set(chunk, at);
        at += chunk.byteLength;
      }
      bytes.fill(0, at);
    };
    const piece = await write(length, fill).catch((error: unknown) => {
      if (!isUnreadable(error)) throw error;
      return null;
    });
    if (piece?.sha256 === sha256) return piece;
    this.ranges.delete(sha256);
    await this.recordDamage(range.object);
    return null;
  }

  /** The upload ends the object and its hashes, but not its clones. A block on record is healed by the posted one. */
  private async recordDamage(object: StoredObject): Promise<void> {
    const { data } = this.context.core;
    if (!data.healer.record.isComplete || this.verified.has(object)) return;
    this.verified.add(object);
    await data
      .verify(object, this.progress, (chunks) => pacedChunks(this.context, chunks))
      .catch((error: unknown) => {
        if (!isUnreadable(error)) throw error;
      });
  }

  private addPiece({ sha256, shared, length, checksums }: NewPiece): void {
    this.progress();
    if (sha256 === null || shared === undefined || !this.isWanted(sha256) || this.pieces.has(sha256)) return;
    this.pieces.set(sha256, { shared, length, checksums });
  }

  private async findRanges(key: ObjectKey, object: StoredObject): Promise<void> {
    for await (const { sha256, start, end } of this.context.core.data.hashmaps.stored(key, object)) {
      if (this.isWanted(sha256)) this.ranges.set(sha256, { object, start, end });
      this.progress();
    }
  }
}

/** The content is denied, gone or damaged. That must not prevent its replacement: the client posts those blocks. */
function isUnreadable(error: unknown): boolean {
  return error instanceof ObjectError || error instanceof SegmentError || isDamageError(error);
}
