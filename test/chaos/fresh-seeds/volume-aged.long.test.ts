/** The volume-aged scenario from a random base seed, and the search for its planted bugs. */
import { VOLUME_AGED } from '../../../chaos/sim/volume/aged.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(VOLUME_AGED, 200);
itFindsBugsBySearch(VOLUME_AGED, 500);
