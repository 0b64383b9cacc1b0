/** The lost-majority scenario at fixed seeds: each planted bug at its recorded seed. */
import { LOST_MAJORITY } from '../../../chaos/sim/ownership/lost-majority.ts';
import { itCatchesBugsAtRecordedSeeds } from '../seeds.ts';

itCatchesBugsAtRecordedSeeds(LOST_MAJORITY);
