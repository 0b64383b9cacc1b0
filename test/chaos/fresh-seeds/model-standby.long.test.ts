/** The model scenario for standbys from a random base seed, and the search for its planted bugs. */
import { MODEL_STANDBY } from '../../../chaos/sim/model/standby/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_STANDBY, 60);
itFindsBugsBySearch(MODEL_STANDBY, 60);
