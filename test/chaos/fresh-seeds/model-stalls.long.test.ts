/** The model scenario for stalls and faulty calls from a random base seed, and the search for its planted bugs. */
import { MODEL_STALLS } from '../../../chaos/sim/model/stalls.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_STALLS, 200);
itFindsBugsBySearch(MODEL_STALLS, 200);
