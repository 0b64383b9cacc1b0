/** The volume scenario with many snapshots between small writes, split leaves and read-ahead. */
import { Prng } from '../../../src/base/index.ts';
import { isEncryptedSeed } from '../encryption.ts';
import type { Scenario } from '../scenario.ts';
import { EXTENT_BUGS } from './bugs/extents.ts';
import { READ_AHEAD_BUGS } from './bugs/read-ahead.ts';
import { Geometry } from './geometry.ts';
import { runOnSimulatedStore } from './scenario.ts';
import type { SimulationOptions } from './setting.ts';

/** Blocks 3 and 4 are in different pages once their leaf has split twice. */
const SMALL_BLOCKS = new Geometry(64 << 10, [3, 4, 700, 90_000]);
/** The smallest block size at which an extent can be less than a sub-block. The root of the map is a leaf. */
const LARGE_BLOCKS = new Geometry(512 << 10, [63, 64]);

const BUGS = [...EXTENT_BUGS, ...READ_AHEAD_BUGS];

export function drawAgedOptions(seed: number): Partial<SimulationOptions> {
  const random = new Prng(seed).fork().fork();
  const pick = <Value>(values: readonly Value[]): Value => values[random.below(values.length)]!;
  return {
    steps: 300,
    faults: random.chance(0.5),
    geometry: pick([SMALL_BLOCKS, LARGE_BLOCKS]),
    deaths: pick([0.004, 0.01]),
    failovers: pick([0.01, 0.04]),
    handOvers: pick([0.005, 0.02]),
    coolings: pick([0.01, 0.05]),
    isOld: pick([false, false, true, true]) && !isEncryptedSeed(seed),
    aging: {
      snapshots: pick([0.05, 0.15, 0.4]),
      ordinaryIos: pick([0.03, 0.03, 0.15, 0.7]),
      merges: pick([0.05, 0.5, 1.5]),
      pageLimits: { leafBytes: pick([64, 128, 192]), dirtyBytes: pick([4096, 1 << 20, 1 << 20]) },
    },
  };
}

export const VOLUME_AGED: Scenario = {
  name: 'volume-aged',
  bugs: BUGS,
  run(seed, bugName) {
    const bug = BUGS.find(({ name }) => name === bugName);
    const isPlaced = seed % 3 === 0;
    return runOnSimulatedStore(seed, { ...drawAgedOptions(seed), isPlaced, ...(bug && { hooks: bug.hooks }) });
  },
};
