/** The write-log scenario from a random base seed, the states that it must reach, and the search for its bugs. */
import { FIRST_ENCRYPTED_SEED } from '../../../chaos/sim/encryption.ts';
import { WRITE_LOG } from '../../../chaos/sim/write-log/scenario.ts';
import { itFindsBugsBySearch, itReaches, itRunsClean, itRunsFreshSeeds } from '../seeds.ts';

itReaches(WRITE_LOG, 60, [
  'loggedWrites',
  'patchedReads',
  'cancels',
  'reusedSlots',
  'replayedPages',
  'fencedRequests',
  'lostFailures',
  'storedFailures',
  'lateFailures',
  'refusedAppends',
  'forcedHomes',
  'failedHomes',
  'replacedBlocks',
  'refusedLogs',
  'salvagedLogs',
  'splitSectors',
  'limitChanges',
  'snapshots',
  'cleanUps',
  'handoversWithReplay',
]);
itRunsClean(WRITE_LOG, [FIRST_ENCRYPTED_SEED]);
itRunsFreshSeeds(WRITE_LOG, 2000);
itFindsBugsBySearch(WRITE_LOG, 500);
