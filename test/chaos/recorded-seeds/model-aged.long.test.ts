/** The model-aged scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { MODEL_AGED } from '../../../chaos/sim/model/aged.ts';
import { itCatchesBugsAtRecordedSeeds, itReaches } from '../seeds.ts';

itReaches(MODEL_AGED, 30, [
  'changesOfOldPageEntries',
  'changesOfOldJournalEntries',
  'extentEntries',
  'folds',
  'mergesOfExtents',
  'splitLeaves',
  'revert',
  'shrink',
  'diff',
  'snapshot to object',
  'store is full',
  'kill and restart',
  'gc run that deleted something',
  'checked scoped deletion',
]);
itCatchesBugsAtRecordedSeeds(MODEL_AGED);
