/** Randomized ownership runs at the latest feature level, in which owners keep serving without a majority (ADR 32). */

import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import type { Scenario } from '../scenario.ts';
import { SEAL_BUGS } from './bugs/seals.ts';
import type { RandomizedBug } from './randomized/bugs/bug.ts';
import { MAJORITY_PATTERNS } from './randomized/majority-patterns.ts';
import { OwnershipSimulation } from './randomized/simulation.ts';
import { runRandomized } from './scenario.ts';

const BUGS: readonly RandomizedBug[] = [
  {
    name: 'ignores-seal-under-faults',
    mistake: SEAL_BUGS.ignoresSeal.mistake,
    seed: 1,
    caughtBy: 'stale-writes',
    data: SEAL_BUGS.ignoresSeal.plant,
  },
];

export const LOST_MAJORITY: Scenario = {
  name: 'lost-majority',
  bugs: BUGS,
  run(seed, bug, level = LATEST_LEVEL) {
    const hooks = BUGS.find(({ name }) => name === bug) ?? null;
    return runRandomized(new OwnershipSimulation(seed, hooks, { patterns: MAJORITY_PATTERNS, level }));
  },
};
