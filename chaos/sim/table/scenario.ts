/** The object store: gateways, owners of the object index and collectors over one disk. */
import { Prng } from '../../../src/base/index.ts';
import { drawLevel } from '../levels.ts';
import type { Scenario } from '../scenario.ts';
import { BUGS } from './bugs.ts';
import { TableSimulation } from './simulation.ts';

const LATE_CLONE_BUGS = ['files-clone-late', 'files-keep-maps-for-ever', 'files-give-up-what-maps-need'];
const hasLateClones = (seed: number) => seed % 9 === 8;

export const TABLE: Scenario = {
  name: 'table',
  bugs: BUGS,

  canHave: (seed, bug) => hasLateClones(seed) || !LATE_CLONE_BUGS.includes(bug),

  async run(seed, bugName, level) {
    const random = new Prng(seed).fork();
    const pick = (values: readonly number[]): number => values[random.below(values.length)] as number;
    const bug = BUGS.find(({ name }) => name === bugName);
    const options = {
      seed,
      steps: pick([200, 500, 900]),
      deaths: pick([0.002, 0.01, 0.03]),
      faults: random.chance(0.3),
      hasLateClones: hasLateClones(seed),
    };
    const sim = new TableSimulation({
      ...options,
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
};
