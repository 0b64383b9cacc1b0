/** The ownership scenario at fixed seeds: each planted bug at its recorded seed. */
import { OWNERSHIP } from '../../../chaos/sim/ownership/scenario.ts';
import { itCatchesBugsAtRecordedSeeds } from '../seeds.ts';

itCatchesBugsAtRecordedSeeds(OWNERSHIP);
