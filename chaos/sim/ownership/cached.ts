/** Randomized ownership runs in which each node has the production disk cache, on a disk with faults. */
import type { Scenario } from '../scenario.ts';
import { CACHED_BUGS } from './randomized/bugs/cached.ts';
import { HALF_RANDOM_PATTERNS } from './randomized/fault-patterns.ts';
import { OwnershipSimulation } from './randomized/simulation.ts';
import { runRandomized } from './scenario.ts';

export const OWNERSHIP_CACHED: Scenario = {
  name: 'ownership-cached',
  bugs: CACHED_BUGS,
  async run(seed, bug, level) {
    const hooks = CACHED_BUGS.find(({ name }) => name === bug) ?? null;
    const options = { patterns: HALF_RANDOM_PATTERNS, isCached: true, level };
    const simulation = new OwnershipSimulation(seed, hooks, options);
    const { totals, counts } = await runRandomized(simulation);
    return { totals, counts: { ...counts, ...simulation.cacheWatch.counts } };
  },
};
