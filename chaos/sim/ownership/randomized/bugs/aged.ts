/** Bugs in which prefetched data outlives its ownership. */
import type { ReadAhead } from '../../../../../src/volume/read-ahead/read-ahead.ts';
import { watchServed } from '../../bugs/bug.ts';
import type { RandomizedBug } from './bug.ts';

export const AGED_BUGS: readonly RandomizedBug[] = [
  {
    name: 'read-ahead-outlives-ownership',
    mistake: 'a node that regains a volume still has the prefetches of its earlier ownership',
    seed: 13,
    caughtBy: 'reads-are-current',
    data(bugTarget) {
      let earlier: ReadAhead | null = null;
      watchServed(bugTarget, (served) => {
        const readAhead = served['readAhead']!;
        readAhead.clear = () => undefined;
        if (earlier !== null) Object.assign(readAhead, { streams: earlier['streams'] });
        earlier = readAhead;
      });
    },
  },
];
