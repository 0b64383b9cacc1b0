/** A run of reads that may be sequential, and the prefetches ahead of it. */
import type { VolumeIo } from '../device.ts';
import type { BudgetUser, ReadAheadBudget } from './budget.ts';
import type { Hit, Prefetch } from './prefetch.ts';

/** How many places a read may be early or late. QEMU has 16 requests in flight, and sends them in any order. */
const REORDERED_READS = 16;
/** A shorter run is not prefetched. */
const MIN_RUN_READS = 4;
/** The history is halved at this many windows, so that a stream that begins to skip loses its window soon. */
const HISTORY_WINDOWS = 8;

export class Stream implements BudgetUser {
  isIdle = false;
  /** A new run replaces the volume's stream with the lowest rank. */
  rank = 0;
  /** The highest end of a read. */
  position = Number.NEGATIVE_INFINITY;
  /** No prefetch starts before the position has reached this offset. */
  pausedUntil = 0;
  /** In ascending order, without overlaps. None has failed. */
  readonly prefetches: Prefetch[] = [];
  private readonly budget: ReadAheadBudget;
  private hasJoined = false;
  /** The bytes below the position that were read, and those that were skipped. */
  private runBytes = 0;
  private gapBytes = 0;

  constructor(budget: ReadAheadBudget) {
    this.budget = budget;
  }

  /** Where the next prefetch starts. */
  get frontier(): number {
    return Math.max(this.position, this.prefetches.at(-1)?.end ?? 0);
  }

  isContinuedBy({ offset, length }: VolumeIo): boolean {
    return Math.abs(offset - this.position) <= this.toleranceBytes(length);
  }

  private toleranceBytes(readBytes: number): number {
    return Math.min(REORDERED_READS * readBytes, this.budget.sizes.maxWindowBytes);
  }

  restartAt(offset: number): void {
    this.reset();
    this.position = offset;
    this.pausedUntil = 0;
  }

  record({ offset, length }: VolumeIo): void {
    this.isIdle = false;
    if (offset + length > this.position) {
      this.gapBytes += Math.max(0, offset - this.position);
      this.runBytes += offset + length - Math.max(offset, this.position);
      this.position = offset + length;
    } else {
      const filledBytes = Math.min(length, this.gapBytes);
      this.gapBytes -= filledBytes;
      this.runBytes += filledBytes;
    }
    if (this.runBytes + this.gapBytes < HISTORY_WINDOWS * this.budget.sizes.maxWindowBytes) return;
    this.runBytes /= 2;
    this.gapBytes /= 2;
  }

  /** Returns how far prefetches may lead. It is at most half of the run, which bounds the bytes fetched in vain. */
  claimWindow(readBytes: number): number {
    const { minPrefetchBytes, maxWindowBytes } = this.budget.sizes;
    const provenBytes = this.runBytes - 2 * this.gapBytes;
    if (provenBytes < Math.max(MIN_RUN_READS * readBytes, 2 * minPrefetchBytes)) return 0;
    if (this.position < this.pausedUntil) return 0;
    this.hasJoined = true;
    const windowBytes = Math.min(provenBytes / 2, maxWindowBytes, this.budget.join(this));
    // A read that is covered only in part goes to the store as a whole.
    return windowBytes >= 2 * readBytes ? windowBytes : 0;
  }

  /** Returns null unless the prefetches cover the read. Drops those that the stream has passed. */
  serve(io: VolumeIo): Hit | null {
    const { prefetches } = this;
    if (prefetches.length === 0) return null;
    const hit = this.covers(io) ? { io, pending: 0, hasFailed: false } : null;
    const passed = this.position - this.toleranceBytes(io.length);
    let kept = 0;
    for (const prefetch of prefetches) {
      if (hit !== null && prefetch.overlapBytes(io) > 0) prefetch.serve(hit);
      if (prefetch.end <= (prefetch.unreadBytes > 0 && !prefetch.hole ? passed : this.position)) prefetch.drop();
      else prefetches[kept++] = prefetch;
    }
    prefetches.length = kept;
    return hit;
  }

  /** A read of holes only is left to the volume, which reports it as a hole. */
  private covers(io: VolumeIo): boolean {
    let coveredBytes = 0;
    let holeBytes = 0;
    for (const prefetch of this.prefetches) {
      const bytes = prefetch.overlapBytes(io);
      coveredBytes += bytes;
      if (prefetch.hole) holeBytes += bytes;
    }
    return coveredBytes === io.length && holeBytes < io.length;
  }

  overlaps(io: VolumeIo): boolean {
    for (const prefetch of this.prefetches) if (prefetch.overlapBytes(io) > 0) return true;
    return false;
  }

  reset(): void {
    this.runBytes = 0;
    this.gapBytes = 0;
    if (!this.hasJoined) return;
    this.hasJoined = false;
    for (const prefetch of this.prefetches.splice(0)) prefetch.drop();
    this.budget.leave(this);
  }
}
