/** Randomized ownership runs on a store like RADOS, where a write log acknowledges small writes. */
import type { Scenario } from '../scenario.ts';
import { HALF_RANDOM_PATTERNS } from './randomized/fault-patterns.ts';
import { OwnershipSimulation } from './randomized/simulation.ts';
import { runRandomized } from './scenario.ts';

export const OWNERSHIP_LOGGED: Scenario = {
  name: 'ownership-logged',
  bugs: [],
  async run(seed, _bug, level) {
    const mix = { isAged: seed % 7 === 0, isCached: seed % 7 === 1 };
    const simulation = new OwnershipSimulation(seed, null, {
      patterns: HALF_RANDOM_PATTERNS,
      ...mix,
      isLogged: true,
      level,
    });
    const { totals, counts } = await runRandomized(simulation);
    return { totals, counts: { ...counts, ...simulation.logBudgets?.counts } };
  },
};
