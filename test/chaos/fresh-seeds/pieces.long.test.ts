/** The pieces scenario from a random base seed, and the search for its planted bugs. */
import { PIECES } from '../../../chaos/sim/pieces/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds, itRunsOlderLevels } from '../seeds.ts';

itRunsOlderLevels(PIECES, 10, [4]);
itRunsFreshSeeds(PIECES, 200);
itFindsBugsBySearch(PIECES, 150);
