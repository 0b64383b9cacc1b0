/** The ownership-cached scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { OWNERSHIP_CACHED } from '../../../chaos/sim/ownership/cached.ts';
import { itCatchesBugsAtRecordedSeeds, itReaches } from '../seeds.ts';

itReaches(OWNERSHIP_CACHED, 30, [
  'privateHits',
  'sharedHits',
  'hitsAfterSnapshot',
  'hitsAfterRestart',
  'diskHits',
  'lateCacheReads',
  'damagedCacheReads',
  'cacheEvictions',
  'cacheDrops',
  'movedChunks',
  'widenedReads',
  'storeErrors',
  'migrations',
]);
itCatchesBugsAtRecordedSeeds(OWNERSHIP_CACHED);
