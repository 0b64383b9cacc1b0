/** The model scenario for volume protection from a random base seed, and the search for its planted bugs. */
import { MODEL_PROTECTION } from '../../../chaos/sim/model/protection.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_PROTECTION, 200);
itFindsBugsBySearch(MODEL_PROTECTION, 200);
