/**
 * Runs on a store that is intermittently full. Time advances, so some writes get free space before their timeout and
 * others do not.
 */
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { type Fence, SimDisk } from './disk.ts';
import type { SimulationOptions, StorageBackend } from './setting.ts';
import { VolumeSimulation } from './simulation.ts';
import { SimStore } from './store.ts';

/** The possible durations of a full or non-full phase. Writes wait for ten seconds. */
const PASSING_MS = [0, 600, 4000, 11_000];

export interface FullStore {
  readonly fence: Fence;
  readonly isExact: boolean;
}

export function simulateFullStore(
  options: SimulationOptions,
  { fence, isExact }: FullStore,
): { world: VolumeSimulation; counts: { refusals: number; waits: number } } {
  const disk = new SimDisk(fence, isExact, options.logging !== undefined);
  const counts = { refusals: 0, waits: 0 };
  const ground: StorageBackend = {
    get boot() {
      return disk.boot;
    },
    get operations() {
      return disk.operations;
    },
    get isFull() {
      return disk.isFull;
    },
    counts: disk.counts,
    losesWrites: false,
    open: (seed) => new SimStore(disk, seed),
    hasHeader: (volume) => disk.hasHeader(volume),
    // Background activity of the disk.
    writeBack: (prng) => {
      disk.writeBack(prng);
      world.process.clock.advance(PASSING_MS[prng.below(PASSING_MS.length)] as number);
      disk.isFull = prng.chance(0.5);
      return false;
    },
    losePower: (prng) => {
      disk.losePower(prng);
      disk.isFull = false;
    },
  };
  const served = (volume: ServedVolume): void => {
    options.hooks?.served?.(volume);
    const { freeSpaceQueue } = volume as unknown as { freeSpaceQueue: { holds(...how: unknown[]): boolean } | null };
    if (freeSpaceQueue === null) return;
    const holds = freeSpaceQueue.holds.bind(freeSpaceQueue);
    freeSpaceQueue.holds = (...how) => {
      const kept = holds(...how);
      if (kept) counts.waits++;
      else if (how[1] !== null) counts.refusals++;
      return kept;
    };
  };
  const world = new VolumeSimulation({ ...options, faults: true, ground, hooks: { ...options.hooks, served } });
  return { world, counts };
}
