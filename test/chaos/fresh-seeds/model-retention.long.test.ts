/** The model scenario for scheduled retention from a random base seed, and the search for its planted bugs. */
import { MODEL_RETENTION } from '../../../chaos/sim/model/backups/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_RETENTION, 100);
itFindsBugsBySearch(MODEL_RETENTION, 100);
