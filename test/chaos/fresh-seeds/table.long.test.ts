/** The table scenario from a random base seed, and the search for its planted bugs. */
import { TABLE } from '../../../chaos/sim/table/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds, itRunsOlderLevels } from '../seeds.ts';

itRunsOlderLevels(TABLE, 30, [3, 4]);
itRunsFreshSeeds(TABLE, 200);
itFindsBugsBySearch(TABLE, 500);
