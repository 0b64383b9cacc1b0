/** The feature levels at which simulations start. */
import type { Prng } from '../../src/base/index.ts';
import { LATEST_LEVEL } from '../../src/registry/index.ts';

/** The lowest level at which a node serves. */
export const LOWEST_LEVEL = 7;

/** Three of four runs have the latest level. The others have the lowest one, like a cluster during its upgrade. */
export function drawLevel(random: Prng): number {
  return random.below(4) === 0 ? LOWEST_LEVEL : LATEST_LEVEL;
}
