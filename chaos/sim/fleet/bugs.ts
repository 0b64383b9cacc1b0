/** What a node may do wrong when it has hundreds of volumes to take over at once. */
import { wrap } from '../ownership/bugs/bug.ts';
import type { WorldBug } from '../ownership/world/bugs/bug.ts';

export const FLEET_BUGS: readonly WorldBug[] = [
  {
    name: 'takeovers-in-one-turn',
    mistake: 'all volumes of a node that died are taken over at once, and meanwhile the process answers nobody',
    seed: 1,
    caughtBy: 'liveness',
    data: ({ takeovers }) => wrap(takeovers, 'next', () => () => Promise.resolve()),
  },
  {
    name: 'turns-wait-for-each-other',
    mistake:
      'who gives a volume away keeps the turn until the next owner serves it, and that one may be giving one away himself',
    seed: 1,
    caughtBy: 'liveness',
    data({ takeovers, volumes }) {
      let last: Promise<unknown> = Promise.resolve();
      const alone = <Result>(work: () => Promise<Result>): Promise<Result> => {
        const run = last.then(work);
        // Its caller hears of a failure.
        last = run.catch(() => undefined);
        return run;
      };
      wrap(takeovers, 'next', (next) => (sinceMs) => alone(() => next(sinceMs)));
      wrap(volumes, 'handOver', (handOver) => (id, to) => alone(() => handOver(id, to)));
    },
  },
];
