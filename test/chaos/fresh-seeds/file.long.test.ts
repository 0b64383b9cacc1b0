/** The file scenario from a random base seed, and the search for its planted bugs. */
import { FILE } from '../../../chaos/sim/file/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(FILE, 100);
itFindsBugsBySearch(FILE, 600);
