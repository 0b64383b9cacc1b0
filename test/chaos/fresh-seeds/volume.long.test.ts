/** The volume scenario from a random base seed, and the search for its planted bugs. */
import { VOLUME } from '../../../chaos/sim/volume/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(VOLUME, 200);
itFindsBugsBySearch(VOLUME, 500);
