/** The model scenario for backups from a random base seed, and the search for its planted bugs. */
import { MODEL_BACKUPS } from '../../../chaos/sim/model/backups/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_BACKUPS, 100);
itFindsBugsBySearch(MODEL_BACKUPS, 100);
