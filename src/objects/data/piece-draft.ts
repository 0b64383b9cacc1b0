/** Collects the pieces of new content. Once they exceed a record, they go to the index as a draft of a piece list. */
import type { Generation } from '../../base/index.ts';
import type { NewContent, PieceCalls, Refused } from '../calls.ts';
import { MerkleHash } from '../core/hashes.ts';
import { BLOCK_BYTES, INLINE_PIECES, type NewPiece, PAGE_PIECES } from '../core/pieces.ts';

/** The owner of the index has refused a page. */
export class DraftRefused extends Error {
  readonly refusal: Refused;

  constructor(refusal: Refused) {
    super(refusal.refused);
    this.refusal = refusal;
  }
}

export interface DraftIds {
  readonly account: string;
  readonly tenancy?: number | undefined;
  readonly list: string;
  readonly generation: Generation;
}

/** Has the last word on the pieces of a request, just before they are sent. */
type Review = (pieces: NewPiece[]) => Promise<NewPiece[]>;

export class PieceDraft {
  private readonly index: Pick<PieceCalls, 'appendPieces'>;
  private readonly ids: DraftIds;
  private readonly review: Review;
  private pending: NewPiece[] = [];
  private size = 0;
  private appendedBytes = 0;
  /** Null once the pieces cannot form a hashmap. */
  private merkle: MerkleHash | null = new MerkleHash();

  constructor(index: Pick<PieceCalls, 'appendPieces'>, ids: DraftIds, review: Review = async (pieces) => pieces) {
    this.review = review;
    this.index = index;
    this.ids = ids;
  }

  /** Returns a piece with this hash that the hash index does not have yet. */
  findPending(sha256: string): NewPiece | undefined {
    return this.pending.find((piece) => piece.sha256 === sha256);
  }

  /** Calls must not overlap. */
  async add(piece: NewPiece): Promise<void> {
    if (piece.sha256 === null || this.size % BLOCK_BYTES !== 0) this.merkle = null;
    else this.merkle?.add(piece.sha256);
    this.pending.push(piece);
    this.size += piece.length;
    if (this.pending.length === PAGE_PIECES) await this.append();
  }

  async finish(): Promise<NewContent> {
    const { size, merkle, pending } = this;
    const content = { size, blockBytes: BLOCK_BYTES, blocks: [], ...(merkle && { merkle: merkle.digest() }) };
    if (this.appendedBytes === 0 && pending.length <= INLINE_PIECES)
      return { ...content, pieces: await this.review(pending) };
    if (pending.length > 0) await this.append();
    return { ...content, list: this.ids.list };
  }

  private async append(): Promise<void> {
    const pieces = await this.review(this.pending);
    const refusal = await this.index.appendPieces({ ...this.ids, offset: this.appendedBytes, pieces });
    if (refusal !== null) throw new DraftRefused(refusal);
    this.appendedBytes = this.size;
    this.pending = [];
  }
}
