/** Nodes with many volumes. The per-volume work must not make a node miss its heartbeats. */
import type { Scenario } from '../scenario.ts';
import { FLEET_BUGS } from './bugs.ts';
import { Fleet } from './simulation.ts';

export const FLEET: Scenario = {
  name: 'fleet',
  bugs: FLEET_BUGS,
  run: (seed, bug) => new Fleet(seed, FLEET_BUGS.find(({ name }) => name === bug) ?? null).run(),
};
