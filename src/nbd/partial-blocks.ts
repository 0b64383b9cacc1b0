/**
 * Changes of any alignment on an export with a minimum block size, by read-modify-write.
 *
 * Invariant: partial blocks are rewritten one at a time, so concurrent changes of disjoint ranges keep each other's
 * bytes. That does not hold for the changes of another connection.
 */
import { Semaphore } from '../base/index.ts';

export interface AlignedExport {
  readonly sizeBytes: number;
  readonly blockBytes: number;
  read(offsetBytes: number, lengthBytes: number): Promise<Uint8Array>;
  /** `data` is null for zeros. */
  change(offsetBytes: number, lengthBytes: number, data: Uint8Array | null): Promise<void>;
}

export class PartialBlocks {
  private readonly turns = new Semaphore(1);

  /** `data` is null for zeros. */
  async change(target: AlignedExport, offset: number, length: number, data: Uint8Array | null): Promise<void> {
    const end = offset + length;
    const whole = wholeBlocks(offset, length, target.blockBytes);
    // The server refuses an empty range, and one beyond the export.
    if (whole.length === length || end > target.sizeBytes) return target.change(offset, length, data);
    const partOf = (from: number, to: number) => data?.subarray(from - offset, to - offset) ?? null;
    const headEnd = Math.min(whole.offset, end);
    const tailStart = headEnd + whole.length;
    await Promise.all([
      offset < headEnd && this.rewrite(target, offset, headEnd, partOf(offset, headEnd)),
      whole.length > 0 && target.change(whole.offset, whole.length, partOf(headEnd, tailStart)),
      tailStart < end && this.rewrite(target, tailStart, end, partOf(tailStart, end)),
    ]);
  }

  /** The range is within one block. */
  private rewrite(target: AlignedExport, from: number, to: number, data: Uint8Array | null): Promise<void> {
    const start = from - (from % target.blockBytes);
    return this.turns.run(async () => {
      const block = await target.read(start, Math.min(target.blockBytes, target.sizeBytes - start));
      if (data === null) block.fill(0, from - start, to - start);
      else block.set(data, from - start);
      await target.change(start, block.length, block);
    });
  }
}

/** Returns the whole blocks within a range. */
function wholeBlocks(offset: number, length: number, blockBytes: number) {
  const start = Math.ceil(offset / blockBytes) * blockBytes;
  return { offset: start, length: Math.max(0, Math.floor((offset + length) / blockBytes) * blockBytes - start) };
}
