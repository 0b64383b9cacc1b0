/**
 * Decides whether logging an overwrite pays. It does if the write shares its append with others, and later its
 * write-home too. A block is *recent* if it was written within the last overlay's worth of small writes.
 *
 * Invariant: no decision affects correctness, and each takes constant time and memory.
 */
import { SECTOR_BYTES } from '../../base/index.ts';
import type { VolumeIo } from '../device.ts';

/** Blocks whose numbers differ by a multiple of this share an entry, and make each other look less recent. */
const TRACKED_BLOCKS = 4096;
const MIN_DEPTH = 2;
const MIN_RECENT_SHARE = 0.75;
/** A sequential run of this length stays in place, where the store joins its writes. */
export const STREAM_BYTES = 64 * 1024;
/** The number of writes that each moving average follows. */
const DEPTH_WINDOW = 16;
const SHARE_WINDOW = 64;

export class LogPolicy {
  private readonly blockSizeBytes: number;
  private readonly isErasureCoded: () => boolean;
  /**
   * Pairs of a block's number and `writtenSectors` after its last write, both modulo 2^32. A volume without small
   * writes has none.
   */
  private lastWrites: Int32Array | null = null;
  private writtenSectors = 0;
  private meanDepth = 1;
  private recentShare = 0;

  constructor(blockSizeBytes: number, isErasureCoded: () => boolean) {
    this.blockSizeBytes = blockSizeBytes;
    this.isErasureCoded = isErasureCoded;
  }

  /** Must be called once for each small write. `depth` counts the outstanding changes, including this one. */
  observe({ offset, length, precedingBytes }: VolumeIo, depth: number, limitBytes: number): boolean {
    this.lastWrites ??= new Int32Array(2 * TRACKED_BLOCKS).fill(-1);
    const block = Math.floor(offset / this.blockSizeBytes);
    const at = 2 * (block % TRACKED_BLOCKS);
    const ageBytes = ((this.writtenSectors - this.lastWrites[at + 1]!) >>> 0) * SECTOR_BYTES;
    const isRecent = this.lastWrites[at] === (block | 0) && ageBytes < limitBytes;
    this.writtenSectors = (this.writtenSectors + length / SECTOR_BYTES) | 0;
    this.lastWrites[at] = block;
    this.lastWrites[at + 1] = this.writtenSectors;
    this.meanDepth += (depth - this.meanDepth) / DEPTH_WINDOW;
    // A write that continues a run is nearly always recent, which says nothing about the start of the next run.
    if (precedingBytes === 0) this.recentShare += (Number(isRecent) - this.recentShare) / SHARE_WINDOW;
    if (!isRecent || precedingBytes >= STREAM_BYTES) return false;
    // An overwrite on an erasure-coded pool reads its stripe, so even a single writer gains there.
    return this.recentShare >= MIN_RECENT_SHARE && (this.meanDepth >= MIN_DEPTH || this.isErasureCoded());
  }
}
