/** The writers scenario at fixed seeds: each planted bug at its recorded seed, which must be clean without it. */
import { WRITERS } from '../../../chaos/sim/writers/scenario.ts';
import { itCatchesBugsAtRecordedSeeds } from '../seeds.ts';

itCatchesBugsAtRecordedSeeds(WRITERS);
