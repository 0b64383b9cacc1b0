/** The write-log scenario at fixed seeds: each planted bug at its recorded seed, which must be clean without it. */
import { WRITE_LOG } from '../../../chaos/sim/write-log/scenario.ts';
import { itCatchesBugsAtRecordedSeeds } from '../seeds.ts';

itCatchesBugsAtRecordedSeeds(WRITE_LOG);
