/** The fleet scenario from a random base seed, and the search for its planted bugs. */
import { FLEET } from '../../../chaos/sim/fleet/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(FLEET, 5);
itFindsBugsBySearch(FLEET, 1);
