/** Randomized ownership runs with frequent snapshots and sequential readers. */

import type { Scenario } from '../scenario.ts';
import { AGED_BUGS } from './randomized/bugs/aged.ts';
import { HALF_RANDOM_PATTERNS } from './randomized/fault-patterns.ts';
import { OwnershipSimulation } from './randomized/simulation.ts';
import { runRandomized } from './scenario.ts';

export const OWNERSHIP_AGED: Scenario = {
  name: 'ownership-aged',
  bugs: AGED_BUGS,
  async run(seed, bug, level) {
    const hooks = AGED_BUGS.find(({ name }) => name === bug) ?? null;
    const simulation = new OwnershipSimulation(seed, hooks, { patterns: HALF_RANDOM_PATTERNS, level, isAged: true });
    const { totals, counts } = await runRandomized(simulation);
    return { totals, counts: { ...counts, ...simulation.agingWatch.counts, ...simulation.disk.counts } };
  },
};
