/**
 * The model scenario for the features that protect volumes. It has its own operation mix, without objects and at the
 * latest feature level, so that these features meet garbage collection and disasters often.
 */
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { DISASTERS } from './operations/disasters.ts';
import { MAINTENANCE } from './operations/maintenance.ts';
import { SCHEDULE_BUGS, SCHEDULE_OPERATIONS } from './operations/schedules.ts';
import { STORE_FAULTS } from './operations/store-faults.ts';
import { VOLUME_OPERATIONS } from './operations/volumes.ts';
import { planOf } from './plan.ts';
import type { ModelBug } from './planting.ts';
import type { Operation } from './run.ts';
import { modelScenario } from './scenario.ts';

const OPERATIONS: readonly Operation[] = [
  ...VOLUME_OPERATIONS,
  ...MAINTENANCE,
  ...SCHEDULE_OPERATIONS,
  ...STORE_FAULTS,
  ...DISASTERS,
];

const BUGS: readonly ModelBug[] = [...SCHEDULE_BUGS];

export const MODEL_PROTECTION = modelScenario(
  'model-protection',
  (seed) => ({ ...planOf(seed, OPERATIONS), level: LATEST_LEVEL }),
  BUGS,
);
