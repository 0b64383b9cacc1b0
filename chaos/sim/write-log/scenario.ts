/** The core of the write log under takeovers, stale owners, failed appends, a full store and lost slots. */
import type { Scenario } from '../scenario.ts';
import { WRITE_LOG_BUGS } from './bugs.ts';
import { WriteLogSimulation } from './simulation.ts';

export const WRITE_LOG: Scenario = {
  name: 'write-log',
  bugs: WRITE_LOG_BUGS,
  run: (seed, bug) =>
    new WriteLogSimulation(seed, WRITE_LOG_BUGS.find(({ name }) => name === bug)?.plant ?? (() => {})).run(),
};
