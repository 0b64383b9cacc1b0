/** Planted bugs in the connection of a write log to its served volume. */
import { wrap } from '../../ownership/bugs/bug.ts';
import type { Bug } from './bug.ts';

export const WRITE_LOG_BUGS: readonly Bug[] = [
  {
    name: 'block-status-omits-logged-blocks',
    mistake: 'block status reports a hole for a block whose data is only in the write log',
    seed: 4,
    caughtBy: 'reads-are-current',
    hooks: { served: ({ writeLog }) => wrap(writeLog!, 'dirtyIn', () => () => []) },
  },
  {
    name: 'write-home-records-each-range',
    mistake: 'a write-home copies and records each of its ranges separately',
    seed: 6,
    caughtBy: 'one-map-record',
    hooks: {
      served({ writeLog }) {
        const below = writeLog!['below'];
        const write = below['writeLocked'].bind(below);
        below['writeLocked'] = async (index, ranges, evenWhenFull) => {
          for (const range of ranges) await write(index, [range], evenWhenFull);
        };
      },
    },
  },
];
