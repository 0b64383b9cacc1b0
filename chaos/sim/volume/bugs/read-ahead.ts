/** Planted bugs that each let a read return prefetched data that is stale or missing. */
import { IO_WRITE, IO_ZERO, type IoKind } from '../../../../src/volume/device.ts';
import type { Hooks } from '../setting.ts';
import type { Bug } from './bug.ts';

function ignoreChanges(kind: IoKind): Hooks {
  return {
    served(served) {
      const readAhead = served['readAhead']!;
      const invalidate = readAhead.invalidate.bind(readAhead);
      readAhead.invalidate = (change) => {
        if (change.kind !== kind) invalidate(change);
      };
    },
  };
}

export const READ_AHEAD_BUGS: readonly Bug[] = [
  {
    name: 'read-ahead-outlives-write',
    mistake: 'a write does not drop the prefetches that it overlaps',
    seed: 4,
    caughtBy: 'reads-are-current',
    hooks: ignoreChanges(IO_WRITE),
  },
  {
    name: 'read-ahead-outlives-discard',
    mistake: 'zeroing does not drop the prefetches that it overlaps',
    seed: 6,
    caughtBy: 'reads-are-current',
    hooks: ignoreChanges(IO_ZERO),
  },
  {
    name: 'read-ahead-outlives-shrink',
    mistake: 'prefetches survive the drain before a truncation',
    seed: 20,
    caughtBy: 'reads-are-current',
    hooks: {
      served(served) {
        served['readAhead']!.clear = () => undefined;
      },
    },
  },
  {
    name: 'read-ahead-outlives-lease',
    mistake: 'a read of prefetched data skips the check of the lease',
    seed: 1,
    caughtBy: 'reads-are-current',
    hooks: {
      served(served) {
        const readAhead = served['readAhead']!;
        const respond = readAhead['respond'].bind(readAhead);
        readAhead['respond'] = (hit) => (hit.hasFailed ? respond(hit) : served['responses']['end'](hit.io, null));
      },
    },
  },
  {
    name: 'failed-prefetch-serves-read',
    mistake: 'a read succeeds although the prefetch that it has waited for has failed',
    seed: 21,
    caughtBy: 'never-torn-nor-foreign',
    hooks: {
      served(served) {
        const readAhead = served['readAhead']!;
        const respond = readAhead['respond'].bind(readAhead);
        readAhead['respond'] = (hit) => respond({ ...hit, hasFailed: false });
      },
    },
  },
];
