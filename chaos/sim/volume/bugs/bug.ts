/**
 * What a planted bug is. Bugs live here only: each wraps methods of an open map, a served volume or a collector of the
 * world.
 */
import type { PlantedBug } from '../../scenario.ts';
import type { Hooks } from '../setting.ts';

export interface Bug extends PlantedBug {
  /** The shortest history in which it shows. */
  readonly history?: string;
  readonly hooks: Hooks;
}
