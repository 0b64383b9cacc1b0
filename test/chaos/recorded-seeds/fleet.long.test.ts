/** The fleet scenario at fixed seeds: each planted bug at its recorded seed. */
import { FLEET } from '../../../chaos/sim/fleet/scenario.ts';
import { itCatchesBugsAtRecordedSeeds } from '../seeds.ts';

itCatchesBugsAtRecordedSeeds(FLEET);
