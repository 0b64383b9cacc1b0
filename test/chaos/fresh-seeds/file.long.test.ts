/** The file scenario from a random base seed, and the search for its planted bugs. */
import { FILE } from '../../../chaos/sim/file/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds, itRunsOlderLevels } from '../seeds.ts';

itRunsOlderLevels(FILE, 20, [4]);
itRunsFreshSeeds(FILE, 100);
itFindsBugsBySearch(FILE, 600);
