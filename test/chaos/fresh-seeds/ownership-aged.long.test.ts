/** The ownership-aged scenario from a random base seed, and the search for its planted bugs. */
import { OWNERSHIP_AGED } from '../../../chaos/sim/ownership/aged.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(OWNERSHIP_AGED, 100);
itFindsBugsBySearch(OWNERSHIP_AGED, 200);
