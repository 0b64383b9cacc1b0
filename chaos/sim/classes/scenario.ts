/** Storage classes: moves, searches, healings and removals of classes under guests and faults. */
import type { Scenario } from '../scenario.ts';
import { BUGS } from './bugs.ts';
import { ClassesSimulation } from './simulation.ts';

export const CLASSES: Scenario = {
  name: 'classes',
  bugs: BUGS,

  async run(seed, bugName) {
    const simulation = new ClassesSimulation(seed);
    const { counts, history, cluster } = simulation.run;
    const restore = BUGS.find(({ name }) => name === bugName)?.plant();
    try {
      await simulation.execute();
    } catch (error) {
      const text = `\n\nThe history:\n${history.join('\n')}\n`;
      // The detector of an assertion is its message.
      if (bugName === null && error instanceof Error)
        Object.assign(error, { message: error.message + text, stack: error.stack + text });
      throw error;
    } finally {
      restore?.();
    }
    const sum = (...events: string[]) => events.reduce((total, event) => total + (counts[event] ?? 0), 0);
    const totals = {
      events: cluster.operations,
      crashes: sum('node crash', 'mover crash'),
      pauses: sum('node pause', 'mover pause'),
      elections: sum('election'),
      acknowledgedWrites: sum('acknowledged write'),
    };
    return { totals, counts };
  },
};
