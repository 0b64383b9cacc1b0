/** The file-aged scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { FILE_AGED } from '../../../chaos/sim/file/scenario.ts';
import { itCatchesBugsAtRecordedSeeds, itReaches } from '../seeds.ts';

itReaches(FILE_AGED, 30, [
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
  'holesInFenceCopies',
]);
itCatchesBugsAtRecordedSeeds(FILE_AGED);
