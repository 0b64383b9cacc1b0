/** The multipart scenario from a random base seed, and the search for its planted bugs. */
import { MULTIPART } from '../../../chaos/sim/multipart/scenario.ts';
import { itFindsBugsBySearch, itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MULTIPART, 100);
itFindsBugsBySearch(MULTIPART, 150);
