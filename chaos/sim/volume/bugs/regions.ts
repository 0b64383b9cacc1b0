/** A planted bug of hot regions, which shows when a paused owner resumes. `ownership/bugs/regions.ts` has more. */
import type { Bug } from './bug.ts';

export const REGION_BUGS: readonly Bug[] = [
  {
    name: 'mark-not-confirmed',
    mistake: 'the owner changes a region once its mark is appended, without confirming the ownership',
    seed: 23,
    caughtBy: 'reads-are-current',
    history: 'takeover; B reads a cold region; A appends its mark to a log that B has read, and writes',
    hooks: {
      served: ({ hotSet }) => {
        hotSet!['confirmOwnership'] = async () => undefined;
      },
    },
  },
];
