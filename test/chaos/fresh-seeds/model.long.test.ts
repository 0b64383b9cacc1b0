/** The model scenario from a random base seed, and the search for its planted bugs. */
import { MODEL } from '../../../chaos/sim/model/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL, 500);
itFindsBugsBySearch(MODEL, 300);
