/** Reads chunks by their hashes. */
import { ChunkIndex } from './chunk-index.ts';
import { listCopies } from './chunk-listing.ts';
import { missingChunk, readChunk, wrongLength } from './chunks.ts';
import type { TargetContext } from './context.ts';
import type { Target } from './target/target.ts';

export class ChunkReader {
  /** Receives the name of each damaged file. */
  onDamage?: (name: string) => Promise<void>;
  private readonly target: Target;
  private readonly index: ChunkIndex;

  constructor({ target, chunks }: Pick<TargetContext, 'target' | 'chunks'>, expectedChunks = 0) {
    this.target = target;
    this.index = chunks ?? new ChunkIndex(target);
    this.index.expect(expectedChunks);
  }

  /** Returns the verified data, or the problem if no copy is intact. Throws if the target is unavailable. */
  async read(hash: string, lengthBytes: number): Promise<Buffer | string> {
    let problem = missingChunk(hash);
    for await (const names of this.candidates(hash)) {
      for (const name of names) {
        const read = await readChunk(this.target, name, lengthBytes);
        if (read === null) continue;
        if ('data' in read) return read.data.length === lengthBytes ? read.data : wrongLength(hash);
        problem = read.problem;
        await this.onDamage?.(name);
      }
    }
    return problem;
  }

  /** Yields the indexed files of a chunk, and then the newer ones: a prune may have kept one of those instead. */
  async *candidates(hash: string): AsyncIterable<string[]> {
    const indexed = (await this.index.copiesOf(hash)).map(({ name }) => name);
    yield indexed;
    yield (await listCopies(this.target, hash)).map(({ name }) => name).filter((name) => !indexed.includes(name));
  }
}
