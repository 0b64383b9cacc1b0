/** The model scenario for skipped GC scans from a random base seed, and the search for its planted bugs. */
import { MODEL_IDLE } from '../../../chaos/sim/model/idle.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_IDLE, 100);
itFindsBugsBySearch(MODEL_IDLE, 100);
