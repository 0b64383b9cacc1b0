/**
 * The parameters of a run, drawn from its seed. They vary widely, because a bug that stays hidden with some parameters
 * may show immediately with others.
 */
import type { Prng } from '../../../../src/base/index.ts';
import type { LeaseTiming } from '../../../../src/registry/index.ts';
import { drawLogging, type Logging } from '../../logging.ts';
import type { Fence } from '../../volume/disk.ts';

export interface GuestSetting {
  readonly count: number;
  readonly thinkMs: number;
  /** The queue depth of each guest. */
  readonly depth: number;
  /** The number of blocks in use, and of sectors in each. */
  readonly blocks: number;
  readonly sectors: number;
  /** The fraction of requests that are writes. */
  readonly writes: number;
  /** The fraction of writes that zero a whole block. */
  readonly empties: number;
}

export interface Setting {
  readonly names: readonly string[];
  /** For a large cluster: only these nodes vote at first, and there are no links between data processes. */
  readonly large?: { readonly voters: readonly string[] };
  readonly faultsMs: number;
  readonly networkMs: number;
  readonly logDiskMs: number;
  readonly storeMs: number;
  /** The CPU time of a takeover. */
  readonly takeoverMs: number;
  readonly fence: Fence;
  /** The store applies each change atomically, and loses no acknowledged write. */
  readonly isExact?: boolean;
  /** With it, the store has slots, and the volume has a write log. */
  readonly logging?: Logging;
  readonly timing: LeaseTiming;
  readonly renewMs: number;
  readonly tickMs: number;
  readonly electionTicks: number;
  readonly keepEntries: number;
  readonly guests: GuestSetting;
  /** Enables frequent snapshots, sequential readers, read-ahead and tiny leaves. */
  readonly isAged?: true;
  /** The size of each node's disk cache. With one, most requests cover whole chunks. */
  readonly cacheBytes?: number;
  /** Enables merges of partial blocks. */
  readonly merges: boolean;
  readonly isEncrypted?: boolean;
  /** Injects store errors in addition to delays. */
  readonly storeErrors: boolean;
  /**
   * The maximum clock drift, as a fraction. Two clocks differ by up to twice that, which is less than the drift
   * allowance over one lease.
   */
  readonly driftPart: number;
  /** Enables reverts to snapshots. */
  readonly reverts: boolean;
  /** Every clock runs at the fastest or slowest allowed rate. */
  readonly clocksAtEnds: boolean;
}

/** Returns small settings, so that a fault pattern repeats often: one guest per node, and maximum clock drift. */
export function forPattern(setting: Setting, wanted: Partial<GuestSetting> = {}): Setting {
  const { guests, networkMs, logDiskMs } = setting;
  return {
    ...setting,
    names: ['a', 'b', 'c'],
    faultsMs: 16_000,
    networkMs: Math.min(networkMs, 5),
    logDiskMs: Math.min(logDiskMs, 5),
    guests: { ...guests, count: 3, thinkMs: Math.max(10, guests.thinkMs), sectors: 1, writes: 0.5, ...wanted },
    storeErrors: false,
    driftPart: 0.1,
    clocksAtEnds: true,
  };
}

/** Returns settings with enough sectors in one block for it to have eight sources, and for a sequential stream. */
export function forAging(setting: Setting): Setting {
  const { guests, storeMs, faultsMs } = setting;
  return {
    ...setting,
    isAged: true,
    faultsMs: Math.min(faultsMs, 8_000),
    storeMs: Math.min(storeMs, 2),
    guests: { ...guests, thinkMs: 15, blocks: 1, sectors: 48, writes: 0.12, empties: 0.003 },
  };
}

/** Returns settings with a few chunks of the disk cache in each block, and the fence of the RADOS driver. */
export function forCaching(setting: Setting, random: Prng): Setting {
  const { guests, storeMs, faultsMs } = setting;
  return {
    ...setting,
    // The first evicts constantly, and the last has several chunks in each file.
    cacheBytes: [28 << 10, 256 << 10, 1 << 20][random.below(3)] as number,
    fence: 'guard',
    faultsMs: Math.min(faultsMs, 6_000),
    storeMs: Math.min(storeMs, 2),
    storeErrors: setting.storeErrors || random.chance(0.3),
    guests: { ...guests, thinkMs: 15, blocks: 2, sectors: 16, writes: random.chance(0.5) ? 0.1 : 0.3, empties: 0.03 },
  };
}

/** Returns settings for a store like RADOS, with several pages of a write log's overlay in each block. */
export function forLogging(setting: Setting, random: Prng): Setting {
  const { guests, faultsMs } = setting;
  return {
    ...setting,
    logging: drawLogging(random),
    fence: 'guard',
    isExact: true,
    faultsMs: Math.min(faultsMs, 8_000),
    guests: { ...guests, sectors: Math.max(guests.sectors, random.chance(0.5) ? 24 : 1) },
  };
}

export function drawSetting(random: Prng): Setting {
  const pick = <Value>(values: readonly Value[]): Value => values[random.below(values.length)] as Value;
  return {
    names: ['a', 'b', 'c', 'd', 'e'].slice(0, pick([2, 3, 3, 3, 3, 3, 5])),
    faultsMs: pick([6_000, 10_000, 16_000]),
    networkMs: pick([1, 1, 5, 20]),
    logDiskMs: pick([1, 1, 5, 20]),
    storeMs: pick([0.5, 2, 10]),
    takeoverMs: 0,
    fence: pick(['guard', 'copy'] as const),
    timing: { leaseMs: 1_000, driftMs: 250 },
    renewMs: pick([100, 250]),
    tickMs: 50,
    electionTicks: pick([5, 10]),
    keepEntries: pick([4, 30, 1_000]),
    guests: {
      count: pick([2, 2, 3, 4]),
      thinkMs: pick([3, 10, 40]),
      depth: pick([1, 2, 4]),
      blocks: pick([1, 2, 3]),
      sectors: pick([1, 2, 3]),
      writes: pick([0.3, 0.5, 0.7]),
      empties: 0.04,
    },
    merges: random.chance(0.4),
    storeErrors: random.chance(0.15),
    driftPart: pick([0, 0.05, 0.1]),
    clocksAtEnds: false,
    reverts: random.chance(0.3),
  };
}
