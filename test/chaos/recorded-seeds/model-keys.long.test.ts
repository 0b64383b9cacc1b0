/** The model-keys scenario at fixed seeds: clean runs, and each planted bug at its recorded seed. */
import { MODEL_KEYS } from '../../../chaos/sim/model/keys.ts';
import { itCatchesBugsAtRecordedSeeds, itReaches } from '../seeds.ts';

itReaches(MODEL_KEYS, 8, ['refusal with forbidden', 'member rm', 'account reset', 'lost majority', 'all nodes lost']);
itCatchesBugsAtRecordedSeeds(MODEL_KEYS);
