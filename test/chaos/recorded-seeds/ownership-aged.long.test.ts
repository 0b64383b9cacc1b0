/** The ownership-aged scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { OWNERSHIP_AGED } from '../../../chaos/sim/ownership/aged.ts';
import { itCatchesBugsAtRecordedSeeds, itReaches, itRunsClean } from '../seeds.ts';

itReaches(OWNERSHIP_AGED, 30, [
  'bitmapEntries',
  'extentEntries',
  'folds',
  'mergesOfExtents',
  'splitLeaves',
  'fencesOfExtents',
  'readAheadHits',
  'ambiguousAppends',
  'powerFailures',
  'reverts',
  'migrations',
]);
// The liveness check breaks the lock of a node on which it has already opened the volume.
itRunsClean(OWNERSHIP_AGED, [571_403_770]);
itCatchesBugsAtRecordedSeeds(OWNERSHIP_AGED);
