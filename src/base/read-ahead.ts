/** Reads a range in chunks, ahead of its consumer. */
import { countGarbage } from './garbage.ts';
import type { SpareReads, SpareReadsUser } from './spare-reads.ts';

/** Including the one that every reader has. */
const MAX_READS = 7;

export interface ChunkRead {
  readonly length: number;
  /** May be called again. A buffer from `allocate` is reused once the consumer requests the next chunk. */
  read(allocate: (length: number) => Uint8Array): Promise<Uint8Array>;
}

/** Returns the chunk that starts at `offset`. Calls do not overlap, and their offsets ascend. */
type ChunkPlanner = (offset: number) => ChunkRead | Promise<ChunkRead>;

/**
 * Yields the bytes in [`start`, `end`), and prefetches one chunk. With `spare`, it prefetches more while the consumer
 * is faster than the reads. A failure is thrown in the place of its chunk.
 */
export async function* readAhead(
  start: number,
  end: number,
  plan: ChunkPlanner,
  spare?: SpareReads,
): AsyncGenerator<Uint8Array> {
  const window = new ReadWindow(start, end, plan, spare);
  try {
    for (let chunk = await window.next(); chunk !== null; chunk = await window.next()) yield chunk;
  } finally {
    await window.close();
  }
}

class StartedRead {
  readonly result: Promise<Uint8Array>;
  buffer: Uint8Array | null;
  isSettled = false;

  constructor(chunk: ChunkRead, buffer: Uint8Array | null) {
    this.buffer = buffer;
    this.result = chunk.read((length) => {
      if (this.buffer === null || this.buffer.byteLength < length) {
        // A scavenge then frees the buffers of earlier readers, before they cause a full garbage collection.
        countGarbage(length);
        this.buffer = Buffer.allocUnsafeSlow(length);
      }
      return this.buffer.subarray(0, length);
    });
    const settle = () => {
      this.isSettled = true;
    };
    this.result.then(settle, settle);
  }
}

class ReadWindow implements SpareReadsUser {
  private offset: number;
  private readonly end: number;
  private readonly plan: ChunkPlanner;
  private readonly spare: SpareReads | undefined;
  /** The chunks that the consumer has not received, and the reads of the first of them. */
  private readonly planned: ChunkRead[] = [];
  private readonly started: StartedRead[] = [];
  /** The read whose chunk the consumer has. Null while the consumer waits. */
  private lent: StartedRead | null = null;
  /** The number of consecutive chunks for which the consumer did not wait. */
  private readyChunks = 0;

  constructor(start: number, end: number, plan: ChunkPlanner, spare: SpareReads | undefined) {
    this.offset = start;
    this.end = end;
    this.plan = plan;
    this.spare = spare;
  }

  async next(): Promise<Uint8Array | null> {
    const { started } = this;
    const buffer = this.lent?.buffer ?? null;
    this.lent = null;
    if (started.length === 0) await this.fill(1, null);
    const [first] = started;
    if (first === undefined) return null;
    this.readyChunks = first.isSettled ? this.readyChunks + 1 : 0;
    const chunk = await first.result;
    const reads = this.resize(started.length);
    started.shift();
    this.planned.shift();
    await this.fill(reads, buffer);
    this.lent = first;
    return chunk;
  }

  /** Returns the next number of reads, which is at most one less. */
  private resize(reads: number): number {
    if (this.spare === undefined) return 1;
    let wanted = reads;
    if (this.readyChunks === 0) wanted = Math.min(MAX_READS, 2 * reads + 1);
    else if (this.readyChunks > 2 * MAX_READS) wanted = Math.max(1, reads - 1);
    return 1 + this.spare.request(this, Math.max(0, reads - 2), wanted - 1);
  }

  private async fill(reads: number, reusable: Uint8Array | null): Promise<void> {
    const { planned, started } = this;
    for (let buffer = reusable; started.length < reads; buffer = null) {
      if (planned.length === started.length) {
        if (this.offset >= this.end) return;
        const chunk = await this.planNext();
        this.offset += chunk.length;
        planned.push(chunk);
      }
      started.push(new StartedRead(planned[started.length]!, buffer));
    }
  }

  private async planNext(): Promise<ChunkRead> {
    try {
      return await this.plan(this.offset);
    } catch (error) {
      return { length: this.end - this.offset, read: () => Promise.reject(error) };
    }
  }

  dropSpareReads(): boolean {
    if (this.lent === null || this.started.some(({ isSettled }) => !isSettled)) return false;
    this.started.splice(1);
    return true;
  }

  /** A consumer that stops early does not need the prefetched chunks, so their failures are ignored. */
  async close(): Promise<void> {
    await Promise.allSettled(this.started.map(({ result }) => result));
    this.spare?.leave(this);
  }
}
