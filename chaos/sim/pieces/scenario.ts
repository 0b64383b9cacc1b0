/** Deduplication and piece lists: gateways of two accounts, owners of the object index and collectors over one disk. */
import { Prng } from '../../../src/base/index.ts';
import type { Scenario } from '../scenario.ts';
import { BUGS } from './bugs.ts';
import { PiecesSimulation } from './simulation.ts';

export const PIECES: Scenario = {
  name: 'pieces',
  bugs: BUGS,

  async run(seed, bugName) {
    const random = new Prng(seed).fork();
    const pick = (values: readonly number[]): number => values[random.below(values.length)] as number;
    const bug = BUGS.find(({ name }) => name === bugName);
    const options = { seed, level: 4, steps: pick([500, 1500]), deaths: pick([0.001, 0.003, 0.01]) };
    const sim = new PiecesSimulation({ ...options, faults: random.chance(0.3), ...(bug && { hooks: bug.hooks }) });
    await sim.run();
    const { deaths, powerFailures, pauses, uploads, ...counts } = { ...sim.faults, ...sim.counts };
    return {
      totals: { events: sim.events, crashes: deaths + powerFailures, pauses, acknowledgedWrites: uploads },
      counts: { ...counts, ...sim.requests.counts },
    };
  },
};
