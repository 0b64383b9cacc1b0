/** The model-keys scenario from a random base seed. */
import { MODEL_KEYS } from '../../../chaos/sim/model/keys.ts';
import { itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_KEYS, 30);
