/**
 * Worlds on a store that is full now and then, in which time passes: some writes find room before they have waited too
 * long, and some do not.
 */
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { type Fence, SimDisk } from './disk.ts';
import type { Ground, WorldOptions } from './setting.ts';
import { SimStore } from './store.ts';
import { World } from './world.ts';

/** How long the present state lasts at a time: writes wait for ten seconds. */
const PASSING_MS = [0, 600, 4000, 11_000];

export interface FullStore {
  readonly fence: Fence;
  readonly isExact: boolean;
}

export function worldOfFullStore(
  options: WorldOptions,
  { fence, isExact }: FullStore,
): { world: World; counts: { refusals: number; waits: number } } {
  const disk = new SimDisk(fence, isExact);
  const counts = { refusals: 0, waits: 0 };
  const ground: Ground = {
    get boot() {
      return disk.boot;
    },
    get operations() {
      return disk.operations;
    },
    losesWrites: false,
    open: (seed) => new SimStore(disk, seed),
    hasHeader: (volume) => disk.hasHeader(volume),
    // What happens to the disk by itself, now and then.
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
  const world = new World({ ...options, faults: true, ground, hooks: { ...options.hooks, served } });
  return { world, counts };
}
