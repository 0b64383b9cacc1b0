/** The feature levels at which simulations start. */
import { FEATURES, type Prng } from '../../src/base/index.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';

/** Aged volumes can begin here, so that their maps mix the old entry format with extents. */
export const LEVEL_BEFORE_EXTENTS = FEATURES.extents - 1;

/** Three of four runs have the latest level. The others have the previous one, like a cluster during its upgrade. */
export function drawLevel(random: Prng): number {
  return random.below(4) === 0 ? LATEST_LEVEL - 1 : LATEST_LEVEL;
}
