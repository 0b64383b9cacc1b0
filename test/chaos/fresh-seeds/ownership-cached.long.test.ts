/** The ownership-cached scenario from a random base seed, and the search for its planted bugs. */
import { OWNERSHIP_CACHED } from '../../../chaos/sim/ownership/cached.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(OWNERSHIP_CACHED, 100);
itFindsBugsBySearch(OWNERSHIP_CACHED, 200);
