/**
 * Stores the blocks of an upload as pieces. Every block with data is written, so the upload never depends on another
 * object. If the store has the same content already, the piece offers that block instead, and GC removes the new one.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import type { PieceCalls } from '../calls.ts';
import { digestOf, withoutTrailingZeros } from '../core/hashes.ts';
import {
  type HashedPiece,
  type HeldBlock,
  isDeduplicated,
  type NewPiece,
  type Piece,
  zeroPiece,
} from '../core/pieces.ts';
import type { ContentReader } from './content-reader.ts';
import type { DigestThreads } from './digest-threads.ts';
import type { PieceDraft } from './piece-draft.ts';

export interface PieceWriterOptions {
  readonly blockStore: Pick<BlockStore, 'writeBlock'>;
  readonly index: Pick<PieceCalls, 'findBlock' | 'claimBlocks' | 'forgetBlock'>;
  /** Without them, the calling thread hashes the blocks. */
  readonly threads?: Pick<DigestThreads, 'digest'>;
}

export class PieceWriter {
  private readonly options: PieceWriterOptions;
  private readonly reader: Pick<ContentReader, 'verify'>;

  constructor(options: PieceWriterOptions, reader: Pick<ContentReader, 'verify'>) {
    this.options = options;
    this.reader = reader;
  }

  /** The caller may reuse `bytes` once the call has settled. */
  async write(block: ObjectName, bytes: Uint8Array, isHashed: boolean): Promise<Piece> {
    const { blockStore, threads } = this.options;
    const data = withoutTrailingZeros(bytes);
    if (data.byteLength === 0) return zeroPiece(bytes.byteLength);
    const writing = blockStore.writeBlock(block.generation, block.index, data);
    const digesting = (threads?.digest ?? digestOf)(bytes, isHashed);
    await writing;
    return { length: bytes.byteLength, block, ...(await digesting) };
  }

  /** Returns the piece with the block that it should share, if there is one. */
  async deduplicate(piece: Piece, account: string, draft: Pick<PieceDraft, 'findPending'>): Promise<NewPiece> {
    if (!isDeduplicated(piece)) return piece;
    const twin = draft.findPending(piece.sha256);
    if (twin !== undefined) return { ...twin, length: piece.length, checksums: piece.checksums };
    const shared = await this.options.index.findBlock({ account, sha256: piece.sha256 });
    return shared !== null && (await this.isIntact({ ...piece, block: shared.block })) ? { ...piece, shared } : piece;
  }

  /** Looks again for the pieces that share no block yet, because a concurrent upload may have the same content. */
  async deduplicateRest(pieces: NewPiece[], account: string): Promise<NewPiece[]> {
    const rest = pieces.filter(({ shared }) => shared === undefined).filter(isDeduplicated);
    if (rest.length === 0) return pieces;
    const distinct = [...new Map(rest.toReversed().map((piece) => [piece.sha256, piece])).values()];
    const found = await this.options.index.claimBlocks({ account, hashes: distinct.map(({ sha256 }) => sha256) });
    const verified = new Map<string | null, HeldBlock>();
    for (const [place, piece] of distinct.entries()) {
      const shared = found[place];
      if (shared && (await this.isIntact({ ...piece, block: shared.block }))) verified.set(piece.sha256, shared);
    }
    return pieces.map((piece) => {
      const shared = piece.shared ?? verified.get(piece.sha256);
      return shared === undefined ? piece : { ...piece, shared };
    });
  }

  /** A block that fails leaves the hash index, so that the next upload's block takes its place. */
  private async isIntact(stored: HashedPiece): Promise<boolean> {
    try {
      await this.reader.verify(stored);
      return true;
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      await this.options.index.forgetBlock({ sha256: stored.sha256, block: stored.block });
      return false;
    }
  }
}
