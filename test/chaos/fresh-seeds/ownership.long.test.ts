/** The ownership scenario from a random base seed, and the search for its planted bugs. */

import { RANDOMIZED_BUGS } from '../../../chaos/sim/ownership/randomized/bugs/index.ts';
import { OWNERSHIP } from '../../../chaos/sim/ownership/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(OWNERSHIP, 160);
// The other bugs each have a fixed history, which needs no search.
itFindsBugsBySearch({ ...OWNERSHIP, bugs: RANDOMIZED_BUGS }, 200);
