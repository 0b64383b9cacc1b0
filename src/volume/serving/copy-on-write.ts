/**
 * One copy-on-write change: writes whole sub-blocks to the block's own object, and adds them to the presence bitmap.
 * It locks only its own range, widened to the sub-blocks that it copies, until its journal record is appended. Other
 * I/O and other copies of the block continue meanwhile. Queued writes that would wait for the lock join the change.
 */
import { EMPTY, settleAll } from '../../base/index.ts';
import { type BlockObject, storeCall } from '../../blocker/index.ts';
import { type OpenMap, SUB_BLOCKS } from '../../mapper/index.ts';
import { BufferPool } from '../buffer-pool.ts';
import { IO_WRITE, type VolumeIo } from '../device.ts';
import type { Block, BlockTask } from './block.ts';
import { GrowingObject } from './growing-object.ts';
import type { BlockChange } from './own-object.ts';
import { hasSubBlock, isPresent, withoutWritten } from './partial-blocks.ts';

/** Shared by all volumes. A new buffer for each copy would cause frequent full garbage collections. */
const buffers = new BufferPool();

/** The part of the volume that a copy uses. */
export interface CopyingVolume {
  readonly map: OpenMap;
  readonly blockSizeBytes: number;
  /** Starts the queued I/O of the block that no longer has to wait. */
  runQueue(block: Block): void;
}

/** Returns true if the range touches a sub-block that only the base holds. The block must have an object. */
export function needsCopy(block: Block, start: number, length: number, blockSizeBytes: number): boolean {
  return block.partial === null ? block.writable === null : !isPresent(block.partial, start, length, blockSizeBytes);
}

/** Returns true if no operation in flight overlaps the range that the change would lock. */
export function mayCopy(block: Block, { start, length }: BlockChange, blockSizeBytes: number): boolean {
  const from = widen(block, start, blockSizeBytes, Math.floor);
  return !block.conflicts(from, widen(block, start + length, blockSizeBytes), true);
}

/** Rounds an offset to a boundary of its sub-block, unless the block's own object already holds that sub-block. */
function widen({ partial }: Block, offset: number, blockSizeBytes: number, round = Math.ceil): number {
  const subBlockBytes = blockSizeBytes / SUB_BLOCKS;
  if (partial !== null && hasSubBlock(partial, Math.floor(offset / subBlockBytes))) return offset;
  return round(offset / subBlockBytes) * subBlockBytes;
}

export class CopyOnWrite implements BlockTask {
  readonly changes = true;
  /** The locked range. */
  readonly startBytes: number;
  endBytes: number;
  /** Null means zeros. */
  private readonly data: Uint8Array | null;
  /** The later writes that share this change, in submission order. */
  private readonly joined: VolumeIo[];
  /** The range that the new data covers without a gap. The rest of the locked range is read from the base. */
  private readonly dataStart: number;
  private dataEnd: number;
  private buffer: Uint8Array = EMPTY;
  private readonly volume: CopyingVolume;
  private readonly block: Block;
  private readonly subBlockBytes: number;

  constructor(volume: CopyingVolume, block: Block, { start, length, data }: BlockChange, joined: VolumeIo[]) {
    this.volume = volume;
    this.block = block;
    this.subBlockBytes = volume.blockSizeBytes / SUB_BLOCKS;
    this.data = data;
    this.joined = joined;
    this.dataStart = start;
    this.dataEnd = start + length;
    this.startBytes = widen(block, start, volume.blockSizeBytes, Math.floor);
    this.endBytes = widen(block, this.dataEnd, volume.blockSizeBytes);
  }

  /** The change must be registered as a task of the block meanwhile, which is its lock. */
  async run(): Promise<void> {
    const { volume, data, subBlockBytes } = this;
    const growing = GrowingObject.acquire(volume.map, this.block, volume.blockSizeBytes);
    try {
      await (data !== null ? this.writeData(growing, data) : this.writeZeros(growing));
      await growing.record(Math.floor(this.startBytes / subBlockBytes), Math.ceil(this.endBytes / subBlockBytes) - 1);
    } finally {
      growing.release();
      buffers.release(this.buffer);
    }
  }

  /** Writes the data together with its edges in one operation. */
  private async writeData(growing: GrowingObject, data: Uint8Array): Promise<void> {
    // The requests that the client has sent together are submitted before this function continues.
    await null;
    this.joinQueued(true);
    const { joined, startBytes } = this;
    let bytes = data;
    if (joined.length > 0 || data.byteLength < this.endBytes - startBytes) {
      bytes = await this.readEdges(growing.base);
      this.joinQueued(false);
      const offset = this.block.index * this.volume.blockSizeBytes + startBytes;
      bytes.set(data, this.dataStart - startBytes);
      for (const write of joined) bytes.set(write.data, write.offset - offset);
    }
    const { own, isNew } = await growing.open(startBytes, bytes);
    if (!isNew) await storeCall((waiter) => own.write(startBytes, bytes, waiter));
  }

  /** Makes a hole between the edges, which also clears any remains of a failed change. */
  private async writeZeros(growing: GrowingObject): Promise<void> {
    const { startBytes, dataStart, dataEnd } = this;
    const hasEdges = startBytes < dataStart || dataEnd < this.endBytes;
    const bytes = hasEdges ? await this.readEdges(growing.base) : EMPTY;
    const [head, tail] = [bytes.subarray(0, dataStart - startBytes), bytes.subarray(dataEnd - startBytes)];
    const { own, isNew } = await growing.open(startBytes, head);
    if (!isNew) await storeCall((waiter) => own.zero(dataStart, dataEnd - dataStart, waiter));
    if (!isNew && head.byteLength > 0) await storeCall((waiter) => own.write(startBytes, head, waiter));
    if (tail.byteLength > 0) await storeCall((waiter) => own.write(dataEnd, tail, waiter));
  }

  /**
   * Takes writes from the head of the queue: those within the locked range and, if the lock `mayGrow`, those that
   * continue the data. An overwrite never joins, because it needs no free space and must not fail with this change.
   */
  private joinQueued(mayGrow: boolean): void {
    const { block, joined } = this;
    const { blockSizeBytes } = this.volume;
    const before = joined.length;
    for (let io = block.queue.first; io?.kind === IO_WRITE; io = block.queue.first) {
      const start = io.offset - block.index * blockSizeBytes;
      const end = start + io.length;
      if (start < this.startBytes || !needsCopy(block, start, io.length, blockSizeBytes)) break;
      if (end > this.endBytes) {
        const endBytes = widen(block, end, blockSizeBytes);
        if (!mayGrow || start !== this.dataEnd || block.conflicts(this.endBytes, endBytes, true)) break;
        this.endBytes = endBytes;
      }
      if (start === this.dataEnd) this.dataEnd = end;
      if (block.zeroed !== null) block.zeroed = withoutWritten(block.zeroed, start, io.length, this.subBlockBytes);
      joined.push(io);
      block.queue.shift();
    }
    if (joined.length > before) this.volume.runQueue(block);
  }

  /**
   * Returns a buffer for the locked range, with the bytes before and after the new data read from the base. The bytes
   * in between are arbitrary.
   */
  private async readEdges(base: BlockObject): Promise<Uint8Array> {
    const { startBytes, dataStart, dataEnd, endBytes } = this;
    const bytes = buffers.take(endBytes - startBytes);
    this.buffer = bytes;
    const read = (from: number, to: number): Promise<void> | null =>
      from === to
        ? null
        : storeCall((waiter) => base.read(from, bytes.subarray(from - startBytes, to - startBytes), waiter));
    // One read for both edges costs less than two, unless much data lies between them.
    if (startBytes < dataStart && dataEnd < endBytes && dataEnd - dataStart <= this.subBlockBytes) {
      await read(startBytes, endBytes);
      return bytes;
    }
    // The lock must outlast both reads, even if one fails.
    await settleAll([read(startBytes, dataStart), read(dataEnd, endBytes)]);
    return bytes;
  }
}
