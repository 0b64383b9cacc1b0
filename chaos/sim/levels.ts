/** The feature levels at which simulations start. */
import type { Prng } from '../../src/base/index.ts';
import { FLOOR_LEVEL, LATEST_LEVEL } from '../../src/registry/index.ts';

/** Three of four runs have the latest level. The others have the lowest one, like a cluster during its upgrade. */
export function drawLevel(random: Prng): number {
  return random.below(4) === 0 ? FLOOR_LEVEL : LATEST_LEVEL;
}
