/** Deduplication and piece lists: gateways of two accounts, owners of the object index and collectors over one disk. */
import { Prng } from '../../../src/base/index.ts';
import { drawLevel } from '../levels.ts';
import type { Scenario } from '../scenario.ts';
import type { Bug } from '../table/bugs.ts';
import { BUGS } from './bugs.ts';
import { PiecesSimulation } from './simulation.ts';

export const piecesScenario = (name: string, bugs: readonly Bug[], Simulation: typeof PiecesSimulation): Scenario => ({
  name,
  bugs,

  async run(seed, bugName, level) {
    const random = new Prng(seed).fork();
    const pick = (values: readonly number[]): number => values[random.below(values.length)] as number;
    const bug = bugs.find((each) => each.name === bugName);
    const options = { seed, steps: pick([500, 1500]), deaths: pick([0.001, 0.003, 0.01]) };
    const sim = new Simulation({
      ...options,
      faults: random.chance(0.3),
      level: level ?? drawLevel(random),
      ...(bug && { hooks: bug.hooks }),
    });
    await sim.run();
    const { deaths, powerFailures, pauses, uploads, ...counts } = { ...sim.faults, ...sim.counts };
    return {
      totals: { events: sim.events, crashes: deaths + powerFailures, pauses, acknowledgedWrites: uploads },
      counts: { ...counts, ...sim.requests.counts },
    };
  },
});

export const PIECES = piecesScenario('pieces', BUGS, PiecesSimulation);
