/** The table scenario from a random base seed, and the search for its planted bugs. */
import { TABLE } from '../../../chaos/sim/table/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(TABLE, 200);
itFindsBugsBySearch(TABLE, 500);
