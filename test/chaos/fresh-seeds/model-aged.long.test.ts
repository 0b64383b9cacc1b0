/** The model-aged scenario from a random base seed, and the search for its planted bugs. */
import { MODEL_AGED } from '../../../chaos/sim/model/aged.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_AGED, 100);
itFindsBugsBySearch(MODEL_AGED, 200);
