/** The writers scenario from a random base seed, the states that it must reach, and the search for its planted bugs. */
import { WRITERS } from '../../../chaos/sim/writers/scenario.ts';
import { itFindsBugsBySearch, itReaches, itRunsFreshSeeds } from '../seeds.ts';

itReaches(WRITERS, 60, [
  'partitions',
  'lostQuorums',
  'powerFailures',
  'noSpaceErrors',
  'checkpoints',
  'snapshots',
  'throttles',
  'disconnects',
  'reverts',
  'sharings',
  'upgrades',
  'liveMigrations',
  'guestCrashes',
  'refusals',
]);
itRunsFreshSeeds(WRITERS, 500);
itFindsBugsBySearch(WRITERS, 500);
