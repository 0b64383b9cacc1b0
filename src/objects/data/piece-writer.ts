/**
 * Stores the blocks of an upload as pieces. Every block with data is written, so the upload never depends on another
 * object. If its class has the same content already, the piece offers that block instead, and GC removes the new one.
 * Each new block heals the damaged ones that should have its content.
 */

import { ArchipelagoError } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import type { PieceCalls } from '../calls.ts';
import { classField } from '../core/classes.ts';
import { digestOf, withoutTrailingZeros } from '../core/hashes.ts';
import {
  type HashedPiece,
  type HeldBlock,
  isDeduplicated,
  isSameBlock,
  type NewPiece,
  type Piece,
  zeroPiece,
} from '../core/pieces.ts';
import { Healer, type HealerOptions, isDamageError } from '../damage/healer.ts';
import type { ContentReader } from './content-reader.ts';
import type { DigestThreads } from './digest-threads.ts';
import type { PieceDraft } from './piece-draft.ts';

export interface PieceWriterOptions extends HealerOptions {
  readonly blockStore: HealerOptions['blockStore'] & Pick<BlockStore, 'writeBlock'>;
  readonly index: Pick<PieceCalls, 'findBlock' | 'claimBlocks' | 'forgetBlock'>;
  /** Without them, the calling thread hashes the blocks. */
  readonly threads?: Pick<DigestThreads, 'digest'>;
}

export class PieceWriter {
  private readonly healer: Healer;
  private readonly options: PieceWriterOptions;
  private readonly reader: Pick<ContentReader, 'verify'>;

  constructor(options: PieceWriterOptions, reader: Pick<ContentReader, 'verify'>, healer = new Healer(options)) {
    this.healer = healer;
    this.options = options;
    this.reader = reader;
  }

  /** The caller may reuse `bytes` once the call has settled. */
  async write(block: ObjectName, bytes: Uint8Array, isHashed: boolean, className?: string): Promise<Piece> {
    const { blockStore, threads } = this.options;
    const data = withoutTrailingZeros(bytes);
    if (data.byteLength === 0) return zeroPiece(bytes.byteLength);
    const writing = blockStore.writeBlock(block.generation, block.index, data, className);
    const { hasDamage } = this.healer.record;
    const digesting = (threads?.digest ?? digestOf)(bytes, isHashed || hasDamage);
    await writing;
    const { sha256, checksums } = await digesting;
    if (hasDamage) await this.healer.offer(sha256!, block);
    return { length: bytes.byteLength, block, sha256: isHashed ? sha256 : null, checksums, ...classField(className) };
  }

  /** Returns the piece with the block that it should share, if there is one. */
  async deduplicate(piece: Piece, account: string, draft: Pick<PieceDraft, 'findPending'>): Promise<NewPiece> {
    if (!isDeduplicated(piece)) return piece;
    const twin = draft.findPending(piece.sha256);
    if (twin !== undefined) return { ...twin, length: piece.length, checksums: piece.checksums };
    const shared = await this.options.index.findBlock({ account, sha256: piece.sha256, ...classField(piece.class) });
    return shared !== null && (await this.mayShare(piece, shared.block, account)) ? { ...piece, shared } : piece;
  }

  /** Looks again for the pieces that share no block yet, because a concurrent upload may have the same content. */
  async deduplicateRest(pieces: NewPiece[], account: string): Promise<NewPiece[]> {
    const rest = pieces.filter(({ shared }) => shared === undefined).filter(isDeduplicated);
    if (rest.length === 0) return pieces;
    const distinct = [...new Map(rest.toReversed().map((piece) => [piece.sha256, piece])).values()];
    const hashes = distinct.map(({ sha256 }) => sha256);
    const found = await this.options.index.claimBlocks({ account, hashes, ...classField(rest[0]!.class) });
    const verified = new Map<string | null, HeldBlock>();
    for (const [place, piece] of distinct.entries()) {
      const shared = found[place];
      if (shared && (await this.mayShare(piece, shared.block, account))) verified.set(piece.sha256, shared);
    }
    return pieces.map((piece) => {
      const shared = piece.shared ?? verified.get(piece.sha256);
      return shared === undefined ? piece : { ...piece, shared };
    });
  }

  /** A block that fails and cannot be healed leaves the hash index, so that the upload's block takes its place. */
  private async mayShare(piece: HashedPiece, block: ObjectName, account: string): Promise<boolean> {
    const { index } = this.options;
    const { sha256 } = piece;
    try {
      await this.reader.verify({ ...piece, block });
      return true;
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      // A block that has left the hash index since the lookup may be missing because of GC.
      const held = isDamageError(error) ? await index.findBlock({ account, sha256, ...classField(piece.class) }) : null;
      if (held && isSameBlock(held.block, block) && (await this.healer.heal(block, sha256, piece.block))) return true;
      await index.forgetBlock({ sha256, block });
      return false;
    }
  }
}
