/** The ownership-aged scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { OWNERSHIP_AGED } from '../../../chaos/sim/ownership/aged.ts';
import { itCatchesBugsAtRecordedSeeds, itReaches } from '../seeds.ts';

itReaches(OWNERSHIP_AGED, 30, [
  'entriesBelowLevel5',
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
itCatchesBugsAtRecordedSeeds(OWNERSHIP_AGED);
