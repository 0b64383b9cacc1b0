/**
 * Bounds the blocks whose state the volumes of a process cache, at about 1 KiB each. A few large volumes may cache many
 * blocks, and hundreds of volumes together stay within the total plus a small minimum each. A volume evicts only its
 * own blocks. Towards the total, a block counts once for each of its sources.
 */

export interface BlockLimits {
  readonly total: number;
  /** A volume may cache this many even if other volumes have used up the total. */
  readonly fewestPerVolume: number;
  /** An eviction pass blocks the event loop, and visits all blocks of its volume. */
  readonly mostPerVolume: number;
}

const PROCESS_LIMITS: BlockLimits = { total: 131_072, fewestPerVolume: 512, mostPerVolume: 16_384 };
/** For a volume that is read on its own, such as a snapshot during a scrub. */
export const SINGLE_VOLUME_LIMITS: BlockLimits = { ...PROCESS_LIMITS, total: 4096 };

export class BlockBudget {
  private readonly limits: BlockLimits;
  private cached = 0;

  constructor(limits = PROCESS_LIMITS) {
    this.limits = limits;
  }

  /** Returns true if a volume with `count` cached blocks must evict before it caches another. */
  isExhaustedFor(count: number): boolean {
    const { total, fewestPerVolume, mostPerVolume } = this.limits;
    return count >= mostPerVolume || (count >= fewestPerVolume && this.cached >= total);
  }

  /** Records that a volume has cached or, if `change` is negative, dropped blocks. */
  record(change: number): void {
    this.cached += change;
  }
}
