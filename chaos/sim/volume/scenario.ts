/** Volumes over one disk, with crashes, failovers, power failures and GC. */
import { Prng } from '../../../src/base/index.ts';
import { isEncryptedSeed } from '../encryption.ts';
import type { Report, Scenario } from '../scenario.ts';
import { BUGS } from './bugs/index.ts';
import { PLACED_BUGS } from './bugs/placed.ts';
import { simulateFullStore } from './full.ts';
import type { SimulationOptions } from './setting.ts';
import { VolumeSimulation } from './simulation.ts';

/** Every Nth run uses a store that is intermittently full. */
const FULL_EVERY = 4;
/** Every Nth run starts from a map with placed entries. */
const PLACED_EVERY = 9;
/** Every Nth run tears journal syncs. Its owners otherwise last long, so that their journals span several sectors. */
const TEARING_EVERY = 7;
const TEARING = { tearsSyncs: true, steps: 700, deaths: 0, failovers: 0, handOvers: 0 };

/** Draws widely varying parameters: a bug that never shows with average ones may show immediately with extreme ones. */
function drawOptions(seed: number): SimulationOptions {
  const random = new Prng(seed).fork();
  const pick = (values: readonly number[]): number => values[random.below(values.length)] as number;
  const options = {
    seed,
    isEncrypted: isEncryptedSeed(seed),
    steps: pick([200, 400, 700]),
    faults: random.chance(0.3),
    deaths: pick([0.004, 0.02]),
    failovers: pick([0.004, 0.02]),
    handOvers: pick([0.01, 0.03, 0.1]),
    collections: pick([0.02, 0.1]),
  };
  // The recorded seeds depend on the position of each draw.
  random.next32();
  return { ...options, coolings: pick([0.02, 0.1, 0.4]) };
}

export const VOLUME: Scenario = {
  name: 'volume',
  bugs: BUGS,

  canHave(seed, bugName) {
    if (bugName === 'marker-synced-with-other-sector') return seed % TEARING_EVERY === 0;
    return seed % PLACED_EVERY === 0 || !PLACED_BUGS.some(({ name }) => name === bugName);
  },

  run(seed, bugName) {
    const bug = BUGS.find(({ name }) => name === bugName);
    const options = {
      isPlaced: seed % PLACED_EVERY === 0,
      ...(seed % TEARING_EVERY === 0 && TEARING),
      ...(bug && { hooks: bug.hooks }),
    };
    return runOnSimulatedStore(seed, options);
  },
};

export function runOnSimulatedStore(seed: number, options: Partial<SimulationOptions>): Promise<Report> {
  return seed % FULL_EVERY === 0 ? runFull(seed, options) : runVolumes(seed, options);
}

/** Runs on an intermittently full store, alternating between the semantics of the two drivers. */
async function runFull(seed: number, options: Partial<SimulationOptions>): Promise<Report> {
  const isExact = seed % (2 * FULL_EVERY) === 0 || options.logging !== undefined;
  const { world, counts } = simulateFullStore(
    { ...drawOptions(seed), ...options },
    { fence: isExact ? 'guard' : 'copy', isExact },
  );
  const report = await runAndReport(world);
  return { ...report, counts: { ...report.counts, ...counts } };
}

export async function runVolumes(seed: number, options: Partial<SimulationOptions>): Promise<Report> {
  return runAndReport(new VolumeSimulation({ ...drawOptions(seed), ...options }));
}

async function runAndReport(world: VolumeSimulation): Promise<Report> {
  await world.run();
  const {
    deaths,
    powerFailures,
    failovers,
    handovers,
    acknowledgedWrites,
    crashes,
    ios,
    snapshotsTaken,
    collected,
    merges,
    disk,
  } = world;
  const cutShort = Object.fromEntries(Object.entries(crashes).map(([what, count]) => [`crashesDuring ${what}`, count]));
  const aging = world.options.aging && { ...world.agingWatch.counts, ...disk.counts, truncations: world.truncations };
  return {
    totals: {
      events: disk.operations + ios,
      crashes: deaths + powerFailures,
      pauses: failovers,
      failovers,
      handovers,
      acknowledgedWrites,
    },
    counts: {
      deaths,
      powerFailures,
      ...cutShort,
      snapshotsTaken,
      collected,
      merges,
      ...aging,
      ...world.logBudgets?.counts,
    },
  };
}
