/** The volume scenario from a random base seed, and the search for its planted bugs. */
import { VOLUME } from '../../../chaos/sim/volume/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds, itRunsOlderLevels } from '../seeds.ts';

itRunsOlderLevels(VOLUME, 40, [4]);
itRunsFreshSeeds(VOLUME, 200);
itFindsBugsBySearch(VOLUME, 500);
