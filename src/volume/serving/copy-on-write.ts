/**
 * One copy-on-write change: writes whole granules to the block's own object, and adds them to the entry. It locks only
 * its own range, widened to the granules that it copies, until its journal record is appended. Other I/O and other
 * copies of the block continue meanwhile. Queued writes that would wait for the lock join the change.
 *
 * A failed change or a stale owner may have left data in the units that the entry does not assign to the own object.
 * A change therefore writes or zeroes every byte of the units that it adds, unless it has just created the object.
 */
import { EMPTY, settleAll } from '../../base/index.ts';
import { mayBeBadSector, type ObjectRange, storeCall } from '../../blocker/index.ts';
import { type OpenMap, SUB_BLOCKS, type UnitRange } from '../../mapper/index.ts';
import { IO_WRITE, type VolumeIo } from '../device.ts';
import type { Block, BlockTask } from './block.ts';
import { copyBuffers, readComposed } from './composed-reads.ts';
import type { CopyRules } from './copy-rules.ts';
import { NO_FOLD, readFold } from './fold.ts';
import { GrowingObject } from './growing-object.ts';
import { type BlockChange, writeRanges } from './own-object.ts';
import { withoutWritten } from './zeroed-sub-blocks.ts';

/** The part of the volume that a copy uses. */
export interface CopyingVolume {
  readonly map: OpenMap;
  readonly blockSizeBytes: number;
  readonly rules: CopyRules;
  /** Starts the queued I/O of the block that no longer has to wait. */
  runQueue(block: Block): void;
}

/** Returns true if no operation in flight overlaps the range that the change would lock. */
export function mayCopy(rules: CopyRules, block: Block, { start, length }: BlockChange): boolean {
  return !block.conflicts(widen(rules, block, start, Math.floor), widen(rules, block, start + length), true);
}

/** Rounds an offset to a boundary of its granule, unless the block's own object already holds that granule. */
export function widen(rules: CopyRules, block: Block, offset: number, round = Math.ceil): number {
  const { granuleBytes } = rules;
  if (offset % granuleBytes === 0 || block.owns(offset, 1, rules.unitBytes)) return offset;
  return round(offset / granuleBytes) * granuleBytes;
}

export class CopyOnWrite implements BlockTask {
  readonly changes = true;
  /** The locked range. */
  readonly startBytes: number;
  endBytes: number;
  /** Null means zeros. */
  private readonly data: Uint8Array | null;
  private readonly isScan: boolean;
  /** The later writes that share this change, in submission order. */
  private readonly joined: VolumeIo[];
  /** The range that the new data covers without a gap. The rest of the locked range is copied. */
  private readonly dataStart: number;
  private dataEnd: number;
  /** The content of the locked range, unless `data` is all of it. */
  private buffer: Uint8Array = EMPTY;
  private fold = NO_FOLD;
  private readonly volume: CopyingVolume;
  private readonly block: Block;

  constructor(volume: CopyingVolume, block: Block, { start, length, data, isScan }: BlockChange, joined: VolumeIo[]) {
    this.volume = volume;
    this.block = block;
    this.data = data;
    this.isScan = isScan === true;
    this.joined = joined;
    this.dataStart = start;
    this.dataEnd = start + length;
    this.startBytes = widen(volume.rules, block, start, Math.floor);
    this.endBytes = widen(volume.rules, block, this.dataEnd);
  }

  /**
   * The change must be registered as a task of the block meanwhile, which is its lock. If it needs a fold, it must have
   * exclusive access instead.
   */
  async run(): Promise<void> {
    const { volume, block, data } = this;
    const needsFold = volume.rules.needsFold(block);
    const growing = GrowingObject.acquire(volume, block);
    try {
      // The requests that the client has sent together are submitted before this function continues.
      await null;
      if (data !== null) this.joinQueued(true);
      const needsBuffer = this.joined.length > 0 || this.startBytes < this.dataStart || this.dataEnd < this.endBytes;
      const edges = needsBuffer ? this.readEdges() : null;
      await (needsFold ? settleAll([edges, this.readFold()]) : edges);
      await this.write(growing, data === null ? this.edges() : [this.withEdges(data)]);
      await growing.record([this.units, ...this.fold.units], data === null && !needsBuffer && !needsFold);
    } finally {
      growing.release();
      copyBuffers.release(this.buffer);
    }
  }

  private get units(): UnitRange {
    const { unitBytes } = this.volume.rules;
    return { first: Math.floor(this.startBytes / unitBytes), end: Math.ceil(this.endBytes / unitBytes) };
  }

  private async readFold(): Promise<void> {
    this.fold = await readFold(this.volume.rules, this.block, this.units);
  }

  /** Writes the ranges. Zeroing makes a hole between them. A fold always creates the object. */
  private async write(growing: GrowingObject, ranges: readonly ObjectRange[]): Promise<void> {
    const content = [...ranges, ...this.fold.data].sort((a, b) => a.offset - b.offset);
    const { own, isNew } = await growing.open(content, this.isScan);
    if (isNew) return;
    if (this.data === null)
      await storeCall((waiter) => own.zero(this.dataStart, this.dataEnd - this.dataStart, waiter));
    await writeRanges(own, ranges, this.isScan);
  }

  /** Returns the new content of the locked range, so that one operation writes it. */
  private withEdges(data: Uint8Array): ObjectRange {
    const { buffer, startBytes } = this;
    if (buffer === EMPTY) return { offset: startBytes, bytes: data };
    this.joinQueued(false);
    const offset = this.block.index * this.volume.blockSizeBytes + startBytes;
    buffer.set(data, this.dataStart - startBytes);
    for (const write of this.joined) buffer.set(write.data, write.offset - offset);
    return { offset: startBytes, bytes: buffer };
  }

  /** Returns the parts of the buffer before and after the new data, unless they are empty. */
  private edges(): ObjectRange[] {
    const { buffer, startBytes, dataStart, dataEnd } = this;
    return [
      { offset: startBytes, bytes: buffer.subarray(0, dataStart - startBytes) },
      { offset: dataEnd, bytes: buffer.subarray(dataEnd - startBytes) },
    ].filter(({ bytes }) => bytes.byteLength > 0);
  }

  /**
   * Takes writes from the head of the queue: those within the locked range and, if the lock `mayGrow`, those that
   * continue the data. An overwrite never joins, because it needs no free space and must not fail with this change.
   */
  private joinQueued(mayGrow: boolean): void {
    const { block, joined } = this;
    const { blockSizeBytes, rules } = this.volume;
    const before = joined.length;
    for (let io = block.queue.first; io?.kind === IO_WRITE; io = block.queue.first) {
      const start = io.offset - block.index * blockSizeBytes;
      const end = start + io.length;
      if (start < this.startBytes || block.owns(start, io.length, rules.unitBytes)) break;
      if (end > this.endBytes) {
        const endBytes = widen(rules, block, end);
        if (!mayGrow || start !== this.dataEnd || block.conflicts(this.endBytes, endBytes, true)) break;
        this.endBytes = endBytes;
      }
      if (start === this.dataEnd) this.dataEnd = end;
      if (block.zeroed !== null)
        block.zeroed = withoutWritten(block.zeroed, start, io.length, blockSizeBytes / SUB_BLOCKS);
      joined.push(io);
      block.queue.shift();
    }
    if (joined.length > before) this.volume.runQueue(block);
  }

  /** Takes the buffer, and reads its edges. The bytes in between are arbitrary. */
  private readEdges(): Promise<void> {
    const { block, startBytes } = this;
    const { rules } = this.volume;
    this.buffer = copyBuffers.take(this.endBytes - startBytes);
    const edges = this.edges();
    // The lock must outlast both reads, even if one fails.
    const readEach = () =>
      settleAll(edges.map(({ offset, bytes }) => readComposed(block, offset, bytes, rules.unitBytes)));
    // One read for both edges costs less than two, unless much data lies between them.
    if (edges.length < 2 || this.dataEnd - this.dataStart > rules.granuleBytes) return readEach();
    return readComposed(block, startBytes, this.buffer, rules.unitBytes).catch((error: unknown) => {
      // The error may lie in the bytes that this change replaces.
      if (mayBeBadSector(error)) return readEach();
      throw error;
    });
  }
}
