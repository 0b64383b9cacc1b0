import type { Volume } from '../model.ts';
import type { Operator } from '../operator.ts';

/**
 * A short sequence of commands on a volume. It starts and ends without guests, locks and protection, and with an exact
 * model. It calls `operator.awaitFault` before the command that a fault should hit. The run then verifies the volume
 * and all that the activity has created, and removes the operator's surplus volumes and snapshots.
 */
export interface Activity {
  /** Its relative frequency; an integer. */
  readonly weight: number;
  run(operator: Operator, volume: Volume): Promise<void>;
}

export type Activities = Readonly<Record<string, Activity>>;
