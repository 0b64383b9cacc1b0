/** The pieces scenario from a random base seed, and the search for its planted bugs. */
import { PIECES } from '../../../chaos/sim/pieces/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(PIECES, 200);
itFindsBugsBySearch(PIECES, 150);
