/** The lost-majority scenario from a random base seed, and the search for its planted bugs. */
import { LOST_MAJORITY } from '../../../chaos/sim/ownership/lost-majority.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(LOST_MAJORITY, 52);
itFindsBugsBySearch(LOST_MAJORITY, 52);
