/** The model-limits scenario from a random base seed. */
import { MODEL_LIMITS } from '../../../chaos/sim/model/limits.ts';
import { itRunsFreshSeeds } from '../seeds.ts';

itRunsFreshSeeds(MODEL_LIMITS, 30);
