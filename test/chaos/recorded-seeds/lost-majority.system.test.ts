/** The lost-majority scenario at fixed seeds: each planted bug at its recorded seed. */
import { LOST_MAJORITY } from '../../../chaos/sim/ownership/lost-majority.ts';
import { itCatchesBugsAtRecordedSeeds, itRunsClean } from '../seeds.ts';

itCatchesBugsAtRecordedSeeds(LOST_MAJORITY);
// A write starts at the previous owner just after a takeover, and is resent.
itRunsClean(LOST_MAJORITY, [143978256]);
