/** Reads chunks by their hashes, and marks damaged files so that the next backup sends them again. */
import { EMPTY } from '../../base/index.ts';
import { PARALLEL_REQUESTS, parallelChunks, type TargetContext } from '../context.ts';
import { ArchivedError } from '../target/errors.ts';
import { DAMAGED } from '../target/format.ts';
import type { Target } from '../target/target.ts';
import { ChunkIndex } from './chunk-index.ts';
import { missingChunk, readChunk, unlessArchived, wrongLength } from './chunks.ts';
import { listCopies } from './listing.ts';

/** Sizes the buffer for an index node. */
export const USUAL_NODE_BYTES = 16 * 1024;

export class ChunkReader {
  /** Makes a read fail if it cannot mark a damaged file. */
  mustMarkDamage = false;
  private readonly target: Target;
  private readonly index: ChunkIndex;
  private isWritable = true;

  constructor({ target, chunks }: Pick<TargetContext, 'target' | 'chunks'>, expectedChunks = 0) {
    this.target = target;
    this.index = chunks ?? new ChunkIndex(target);
    this.index.expect(expectedChunks);
  }

  /** Returns how many chunks to read at once. With a lookup for each, only half of them are being transferred. */
  async parallelReads(chunkBytes: number): Promise<number> {
    const needsLookups = this.target.listsByPrefix && !(await this.index.prefersListing());
    return parallelChunks(chunkBytes, needsLookups ? 2 * PARALLEL_REQUESTS : PARALLEL_REQUESTS);
  }

  /**
   * Returns the verified data, or the problem if no copy is intact. Throws if the target is unavailable. The length of
   * an index node is null.
   */
  async read(hash: string, lengthBytes: number | null): Promise<Buffer | string> {
    let problem = missingChunk(hash);
    let archived: ArchivedError | null = null;
    for await (const names of this.candidates(hash)) {
      for (const name of names) {
        const read = await readChunk(this.target, name, lengthBytes ?? USUAL_NODE_BYTES).catch(unlessArchived);
        if (read instanceof ArchivedError) archived = read;
        if (read === null || read instanceof ArchivedError) continue;
        if ('data' in read)
          return read.data.length === (lengthBytes ?? read.data.length) ? read.data : wrongLength(hash);
        problem = read.problem;
        if (this.isWritable) await this.markDamaged(name);
      }
    }
    // A backup sends the chunk again. A restore must not accept its loss.
    if (archived !== null && !this.mustMarkDamage) throw archived;
    return archived?.message ?? problem;
  }

  /** Yields the indexed files of a chunk, and then the newer ones: a prune may have kept one of those instead. */
  async *candidates(hash: string): AsyncIterable<string[]> {
    const indexed = (await this.index.copiesOf(hash))
      .sort((a, b) => (a.isArchived ? 1 : 0) - (b.isArchived ? 1 : 0))
      .map(({ name }) => name);
    yield indexed;
    yield (await listCopies(this.target, hash)).map(({ name }) => name).filter((name) => !indexed.includes(name));
  }

  private async markDamaged(name: string): Promise<void> {
    try {
      await this.target.write(`${DAMAGED}/${name}`, EMPTY);
      await this.target.sync(DAMAGED);
    } catch (error) {
      if (this.mustMarkDamage) throw error;
      // A read-only or full target must stay restorable.
      this.isWritable = false;
    }
  }
}
