/**
 * Orders concurrent uploads of the same new content. An upload claims its hashes just before it records them, and the
 * next one waits for that record, which it then finds. Claims are only in memory: a lost one costs a duplicate block.
 */
import type { Clock } from '../../base/index.ts';
import type { Request } from '../calls.ts';
import type { HeldBlock, Piece } from '../core/pieces.ts';
import type { HashIndex } from './hash-index.ts';

/** The longest wait for an upload that never records its hashes. */
const CLAIM_MS = 2000;

export class HashClaims {
  private readonly hashes: Pick<HashIndex, 'find'>;
  private readonly clock: Clock;
  /** The hashes of one request share a claim. */
  private readonly claims = new Map<string, { readonly ended: Promise<void>; readonly end: () => void }>();

  constructor(hashes: Pick<HashIndex, 'find'>, clock: Clock) {
    this.hashes = hashes;
    this.clock = clock;
  }

  async claim({ hashes, ...scope }: Request<'claimBlocks'>): Promise<(HeldBlock | null)[]> {
    const earlier = hashes.flatMap((sha256) => this.claims.get(sha256)?.ended ?? []);
    if (earlier.length > 0) await Promise.all(earlier);
    // The claim must precede the lookup, or two requests could both find nothing.
    const end = this.begin(hashes.filter((sha256) => !this.claims.has(sha256)));
    let found: (HeldBlock | null)[] = [];
    try {
      found = await Promise.all(hashes.map((sha256) => this.hashes.find({ ...scope, sha256 })));
      return found;
    } finally {
      if (!found.includes(null)) end();
    }
  }

  /** Must be called when the step that records the pieces has ended, whatever its result. */
  release(pieces: readonly Piece[] = []): void {
    for (const { sha256 } of pieces) if (sha256 !== null) this.claims.get(sha256)?.end();
  }

  private begin(hashes: readonly string[]): () => void {
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const end = () => {
      timer.cancel();
      for (const sha256 of hashes) if (this.claims.get(sha256)?.ended === ended) this.claims.delete(sha256);
      resolve();
    };
    const timer = this.clock.setTimer(CLAIM_MS, end);
    for (const sha256 of hashes) this.claims.set(sha256, { ended, end });
    return end;
  }
}
