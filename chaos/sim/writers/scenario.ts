/** The one-writer rule under faults: a guest migrates, crashes and is started twice. */
import type { Scenario } from '../scenario.ts';
import { WRITERS_BUGS } from './bugs.ts';
import { WritersSimulation } from './simulation.ts';

export const WRITERS: Scenario = {
  name: 'writers',
  bugs: WRITERS_BUGS,
  run: (seed, bug, level) =>
    new WritersSimulation(seed, WRITERS_BUGS.find(({ name }) => name === bug) ?? null, level).run(),
};
