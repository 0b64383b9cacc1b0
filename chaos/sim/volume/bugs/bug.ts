/**
 * A planted bug of the volume scenario. Each wraps methods of an open map, a served volume or a collector; none is in
 * production code.
 */
import type { PlantedBug } from '../../scenario.ts';
import type { Hooks } from '../setting.ts';

export interface Bug extends PlantedBug {
  /** The shortest history that exposes the bug. */
  readonly history?: string;
  readonly hooks: Hooks;
}
