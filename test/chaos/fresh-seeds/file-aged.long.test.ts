/** The file-aged scenario from a random base seed, and the search for its planted bugs. */
import { FILE_AGED } from '../../../chaos/sim/file/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(FILE_AGED, 100);
itFindsBugsBySearch(FILE_AGED, 200);
