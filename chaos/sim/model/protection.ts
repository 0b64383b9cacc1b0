/**
 * The model scenario for the features that protect volumes. It has its own operation mix, without objects and at the
 * latest feature level, so that these features meet garbage collection and disasters often.
 */
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { DISASTERS } from './operations/disasters.ts';
import { GROUP_BUGS, GROUP_OPERATIONS } from './operations/group-snapshots.ts';
import { MAINTENANCE } from './operations/maintenance.ts';
import { SCHEDULE_BUGS, SCHEDULE_OPERATIONS } from './operations/schedules.ts';
import { STORE_FAULTS } from './operations/store-faults.ts';
import { TRASH_OPERATIONS } from './operations/trash.ts';
import { VOLUME_OPERATIONS } from './operations/volumes.ts';
import { planOf } from './plan.ts';
import type { ModelBug } from './planting.ts';
import type { Operation } from './run.ts';
import { modelScenario } from './scenario.ts';
import { TRASH_BUGS } from './trash-bugs.ts';

/** Changes that the newest registry backup may lack. */
const PRELUDE = ['move to trash', 'cluster backup', 'wait', 'trash restore', 'move to trash', 'protect', 'gc run'];

const OPERATIONS: readonly Operation[] = [
  ...VOLUME_OPERATIONS,
  ...GROUP_OPERATIONS,
  ...MAINTENANCE,
  ...SCHEDULE_OPERATIONS,
  ...STORE_FAULTS,
  ...TRASH_OPERATIONS,
  ...DISASTERS.map((disaster) => ({ ...disaster, prelude: PRELUDE })),
];

const BUGS: readonly ModelBug[] = [...GROUP_BUGS, ...SCHEDULE_BUGS, ...TRASH_BUGS];

export const MODEL_PROTECTION = modelScenario(
  'model-protection',
  (seed) => ({ ...planOf(seed, OPERATIONS), level: LATEST_LEVEL }),
  BUGS,
);
