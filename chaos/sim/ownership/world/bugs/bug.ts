/** A planted bug of the randomized runs. It wraps methods of a node's processes at each start. */
import type { Turns } from '../../../../../src/base/index.ts';
import type { NodeLease } from '../../../../../src/volume/lease.ts';
import type { PlantedBug } from '../../../scenario.ts';
import type { Patient } from '../../bugs/bug.ts';
import type { ControlPatient } from '../control-process.ts';

export interface DataPatient extends Patient {
  readonly lease: NodeLease;
  readonly takeovers: Turns;
}

export interface WorldHooks {
  readonly name: string;
  readonly data?: (patient: DataPatient) => void;
  readonly control?: (patient: ControlPatient) => void;
}

export interface WorldBug extends PlantedBug, WorldHooks {}
