/** Planted bugs of a node that must take over hundreds of volumes at once. */
import { wrap } from '../ownership/bugs/bug.ts';
import type { RandomizedBug } from '../ownership/randomized/bugs/bug.ts';

export const FLEET_BUGS: readonly RandomizedBug[] = [
  {
    name: 'takeovers-in-one-turn',
    mistake: 'a node takes over all volumes of a dead node at once, and is unresponsive meanwhile',
    seed: 1,
    caughtBy: 'liveness',
    data: ({ takeovers }) => wrap(takeovers, 'next', () => () => Promise.resolve()),
  },
  {
    name: 'turns-wait-for-each-other',
    mistake: 'a handover holds the takeover queue until the target serves the volume, so mutual handovers deadlock',
    seed: 1,
    caughtBy: 'liveness',
    data({ takeovers, volumes }) {
      let last: Promise<unknown> = Promise.resolve();
      const alone = <Result>(work: () => Promise<Result>): Promise<Result> => {
        const run = last.then(work);
        // The caller receives the failure.
        last = run.catch(() => undefined);
        return run;
      };
      wrap(takeovers, 'next', (next) => (sinceMs) => alone(() => next(sinceMs)));
      wrap(volumes, 'handOver', (handOver) => (id, to) => alone(() => handOver(id, to)));
    },
  },
];
