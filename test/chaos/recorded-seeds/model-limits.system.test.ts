/** The model-limits scenario at fixed seeds. */
import { MODEL_LIMITS } from '../../../chaos/sim/model/limits.ts';
import { itReaches } from '../seeds.ts';

itReaches(MODEL_LIMITS, 4, ['saturated totals', 'overlong key']);
