/** The volume-aged scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { VOLUME_AGED } from '../../../chaos/sim/volume/aged.ts';
import { itCatchesBugsAtRecordedSeeds, itReaches } from '../seeds.ts';

itReaches(VOLUME_AGED, 30, [
  'changesOfOldPageEntries',
  'changesOfOldJournalEntries',
  'extentEntries',
  'folds',
  'mergesOfExtents',
  'splitLeaves',
  'fencesOfExtents',
  'readAheadHits',
  'ambiguousAppends',
  'powerFailures',
  'copiesAhead',
  'truncations',
  'collected',
  'waits',
  'refusals',
]);
itCatchesBugsAtRecordedSeeds(VOLUME_AGED);
