/** The raft scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { RAFT } from '../../../chaos/sim/raft/scenario.ts';
import { runsInTier } from '../../support/long-only.ts';
import { itCatchesBugsAtRecordedSeeds, itRunsClean, seedRange } from '../seeds.ts';

itRunsClean(RAFT, seedRange(6, runsInTier(55)));

itCatchesBugsAtRecordedSeeds(RAFT);
