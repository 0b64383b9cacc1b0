/** One read ahead of a stream, within one block, and afterwards its data. */
import type { ArchipelagoError } from '../../base/index.ts';
import { VolumeIo } from '../device.ts';
import type { ReadAheadBudget } from './budget.ts';

/** A client's read that prefetches cover. */
export interface Hit {
  readonly io: VolumeIo;
  /** The number of those prefetches that are in flight. */
  pending: number;
  hasFailed: boolean;
}

/** `hits` have waited for the prefetch, and wait for no other. */
type PrefetchEnded = (error: ArchipelagoError | null, hits: readonly Hit[]) => void;

export class Prefetch extends VolumeIo {
  /** A prefetch has no response. The ownership is checked for each hit instead. */
  override part = true;
  override takesHoles = true;
  /** Has passed already: a prefetch whose fence finds the store full must not wait for free space. */
  override spaceDeadlineMs = Number.NEGATIVE_INFINITY;
  readonly end: number;
  isInFlight = true;
  unreadBytes: number;
  private readonly budget: ReadAheadBudget;
  private readonly buffer: Uint8Array;
  private readonly ended: PrefetchEnded;
  private readonly waiting: Hit[] = [];
  private isDropped = false;

  /** `buffer` is from the budget, and returns to it. */
  constructor(offset: number, end: number, budget: ReadAheadBudget, buffer: Uint8Array, ended: PrefetchEnded) {
    super();
    this.offset = offset;
    this.end = end;
    this.length = end - offset;
    this.unreadBytes = this.length;
    this.data = buffer.subarray(0, this.length);
    this.budget = budget;
    this.buffer = buffer;
    this.ended = ended;
  }

  override get isScan(): boolean {
    return true;
  }

  overlapBytes({ offset, length }: VolumeIo): number {
    return Math.max(0, Math.min(this.end, offset + length) - Math.max(this.offset, offset));
  }

  /** Copies the overlap into the read, now or on completion. */
  serve(hit: Hit): void {
    this.unreadBytes -= this.overlapBytes(hit.io);
    if (this.isInFlight) {
      hit.pending++;
      this.waiting.push(hit);
    } else this.copyTo(hit.io);
  }

  /** The reads that are waiting still get the data: they precede the change that has made it stale. */
  drop(): void {
    this.isDropped = true;
    if (!this.isInFlight) this.budget.release(this.buffer);
  }

  override done(error: ArchipelagoError | null): void {
    const { statistics } = this.budget;
    if (error !== null) statistics.failures++;
    else if (!this.hole) statistics.fetchedBytes += this.length;
    const settled: Hit[] = [];
    for (const hit of this.waiting.splice(0)) {
      if (error === null) this.copyTo(hit.io);
      else hit.hasFailed = true;
      if (--hit.pending === 0) settled.push(hit);
    }
    this.isInFlight = false;
    if (this.isDropped) this.budget.release(this.buffer);
    this.ended(error, settled);
  }

  private copyTo(io: VolumeIo): void {
    const from = Math.max(this.offset, io.offset);
    const to = from + this.overlapBytes(io);
    if (this.hole) io.data.fill(0, from - io.offset, to - io.offset);
    else {
      io.data.set(this.data.subarray(from - this.offset, to - this.offset), from - io.offset);
      this.budget.statistics.hitBytes += to - from;
    }
  }
}
