/** A planted bug of the randomized runs. It wraps methods of a node's processes at each start. */
import type { Turns } from '../../../../../src/base/index.ts';
import type { NodeLease } from '../../../../../src/volume/lease.ts';
import type { PlantedBug } from '../../../scenario.ts';
import type { BugTarget } from '../../bugs/bug.ts';
import type { ControlBugTarget } from '../control-process.ts';

export interface DataBugTarget extends BugTarget {
  readonly lease: NodeLease;
  readonly takeovers: Turns;
}

export interface BugHooks {
  readonly name: string;
  readonly data?: (bugTarget: DataBugTarget) => void;
  readonly control?: (bugTarget: ControlBugTarget) => void;
}

export interface RandomizedBug extends PlantedBug, BugHooks {}
