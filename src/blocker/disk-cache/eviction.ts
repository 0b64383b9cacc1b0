/**
 * Frees the frames of the disk cache, so that only data that is read displaces data that was read. It does no I/O.
 *
 * A chunk has *credits*: each read adds one, up to a limit. A slot is *dead* if no handle can read it any more. While
 * too few frames are free, the first of these segments is the *victim*:
 *
 * 1. A segment whose slots are all dead.
 * 2. The oldest of the probation queue, if that has more than its share.
 * 3. The segment of the main queue with the most dead slots, if they are worth the copying.
 * 4. The oldest of the main queue. Only here, each chunk loses a credit, or more if too many would be moved.
 *
 * The victim's chunks that still have a credit are *moved* to the end of the main queue. Then it is evicted.
 *
 * Invariant: the queues reserve the space for the rest of the victim, or else for a whole segment.
 */
import { CHUNK_BYTES } from '../chunk-table.ts';
import type { Segment } from './segment.ts';
import { BATCH_SLOTS, type SegmentQueues } from './segment-queues.ts';

/** One takes the moves, and the other takes new chunks meanwhile. */
const FREE_FRAMES = 2;
/** The probation queue has more only while the main queue does not need the frames. */
const PROBATION_SHARE = 1 / 32;
const MIN_PROBATION_FRAMES = 2;
/** Step 3 then copies at most three chunks for each slot that it frees. */
const MIN_DEAD_SHARE = 1 / 4;
/**
 * Step 4 may move only this share of the cache more than it frees. Moves use the fill rate, so without a limit, chunks
 * that were read often long ago would keep new ones out for hours.
 */
const MAX_MOVE_ALLOWANCE_SHARE = 1 / 8;
/** Limits the time for which the search for a victim blocks the event loop. */
const MAX_SWEPT_SLOTS = 2 ** 18;

/** Adjacent slots of the victim, which begin and end with a chunk to move. */
export interface Move {
  readonly segment: Segment;
  readonly firstSlot: number;
  readonly slots: number;
}

interface Victim {
  readonly segment: Segment;
  /** The credits that each chunk loses. */
  readonly cost: number;
  nextSlot: number;
}

export class Eviction {
  private readonly queues: SegmentQueues;
  private victim: Victim | null = null;
  /** The chunks that step 4 may still move. Each slot that it frees adds one. */
  private moveAllowance = Number.POSITIVE_INFINITY;

  constructor(queues: SegmentQueues) {
    this.queues = queues;
  }

  /** Evicts the victims that have nothing to move. Returns null if no move is needed, or none is possible yet. */
  advance(): Move | null {
    for (;;) {
      if (this.victim !== null && !this.isPresent(this.victim.segment)) this.victim = null;
      this.victim ??= this.queues.freeFrames < FREE_FRAMES ? this.chooseVictim() : null;
      const { victim, queues } = this;
      queues.reservedSlots = queues.geometry.segmentSlots;
      if (victim === null) return null;
      const { segment } = victim;
      const end = segment.firstSlot + segment.slots;
      while (victim.nextSlot < end && !this.survives(victim, victim.nextSlot)) victim.nextSlot++;
      if (victim.nextSlot === end) {
        if (queues.main.segments.includes(segment)) queues.isContended = victim.cost > 0;
        queues.evict(segment);
        continue;
      }
      queues.reservedSlots = end - victim.nextSlot;
      let last = Math.min(end, victim.nextSlot + BATCH_SLOTS) - 1;
      while (!this.survives(victim, last)) last--;
      return { segment, firstSlot: victim.nextSlot, slots: last + 1 - victim.nextSlot };
    }
  }

  /**
   * Takes the content of the slots of a move, and appends the chunks that no change has dropped during the read.
   * Returns false if the main queue or `takeChunk` has refused one, which a later move then repeats.
   */
  complete({ segment, firstSlot, slots }: Move, bytes: Uint8Array, takeChunk: () => boolean): boolean {
    const { queues } = this;
    for (let at = 0; at < slots && this.victim?.segment === segment && this.isPresent(segment); at++) {
      const slot = firstSlot + at;
      if (slot < this.victim.nextSlot || !this.survives(this.victim, slot)) continue;
      const credits = queues.table.credits[slot]! - this.victim.cost;
      if (!takeChunk() || !queues.move(slot, bytes.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES), credits))
        return false;
    }
    return true;
  }

  /** Drops the chunks of a move whose read has failed. */
  abandon({ segment, firstSlot, slots }: Move): void {
    if (this.isPresent(segment))
      for (let slot = firstSlot; slot < firstSlot + slots; slot++) this.queues.table.clear(slot);
  }

  private isPresent(segment: Segment): boolean {
    return this.queues.segmentOf(segment.firstSlot) === segment;
  }

  private survives({ cost }: Pick<Victim, 'cost'>, slot: number): boolean {
    const { generations, credits } = this.queues.table;
    return generations[slot] !== 0 && credits[slot]! > cost;
  }

  /** Returns null while the victim has batches. */
  private chooseVictim(): Victim | null {
    const { main, probation, geometry, table } = this.queues;
    const isComplete = (segment: Segment) =>
      segment.batches.length === 0 && segment !== main.filling && segment !== probation.filling;
    const victimOf = (segment: Segment | undefined, cost: number) =>
      segment !== undefined && isComplete(segment) ? { segment, cost, nextSlot: segment.firstSlot } : null;
    const liveSlots = ({ firstSlot }: Segment) => table.entriesOfFrame[firstSlot / geometry.segmentSlots]!;

    const complete = this.queues.segments().filter(isComplete);
    this.sweep(complete);
    const dead = complete.find((segment) => liveSlots(segment) === 0);
    if (dead !== undefined) return victimOf(dead, 0);
    if (probation.segments.length > Math.max(MIN_PROBATION_FRAMES, geometry.frames * PROBATION_SHARE))
      return victimOf(probation.segments[0], 0);
    let sparsest: Segment | undefined;
    for (const segment of main.segments)
      if (isComplete(segment) && (sparsest === undefined || liveSlots(segment) < liveSlots(sparsest)))
        sparsest = segment;
    if (sparsest !== undefined && liveSlots(sparsest) <= geometry.segmentSlots * (1 - MIN_DEAD_SHARE))
      return victimOf(sparsest, 0);
    const [oldest] = main.segments;
    return oldest !== undefined && isComplete(oldest) ? victimOf(oldest, this.chargeAging(oldest)) : null;
  }

  /** Returns the least cost whose moves fit the allowance, and charges them to it. */
  private chargeAging({ firstSlot, slots }: Segment): number {
    const { frames, segmentSlots } = this.queues.geometry;
    const allowance = Math.min(this.moveAllowance, frames * segmentSlots * MAX_MOVE_ALLOWANCE_SHARE);
    for (let cost = 1; ; cost++) {
      let moves = 0;
      for (let slot = firstSlot; slot < firstSlot + slots; slot++) if (this.survives({ cost }, slot)) moves++;
      const freed = slots - moves;
      if (moves > allowance + freed) continue;
      this.moveAllowance = allowance + freed - moves;
      return cost;
    }
  }

  /** Removes the private chunks of ownerships that have ended, so that they count as dead. */
  private sweep(segments: readonly Segment[]): void {
    const { table } = this.queues;
    let sweptSlots = 0;
    for (const segment of segments) {
      if (!segment.needsSweep || sweptSlots >= MAX_SWEPT_SLOTS) continue;
      segment.needsSweep = false;
      sweptSlots += segment.slots;
      for (let slot = segment.firstSlot; slot < segment.firstSlot + segment.slots; slot++) {
        const scope = segment.scopes[table.scopes[slot]!]!;
        if (scope.isClosed && !scope.isShared(table.generations[slot]!)) table.clear(slot);
      }
    }
  }
}
