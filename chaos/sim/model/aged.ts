/**
 * The model scenario for aged volumes: blocks with many sources meet the production merge policy, GC, reverts, shrinks,
 * objects, a full store and disasters. Half of the runs start with a volume of an old release.
 */
import { isEncryptedSeed } from '../encryption.ts';
import { AGING_BUGS, AGING_OPERATIONS } from './operations/aging.ts';
import { DISASTERS } from './operations/disasters.ts';
import { MAINTENANCE } from './operations/maintenance.ts';
import { OBJECT_OPERATIONS } from './operations/objects.ts';
import { STORE_FAULTS } from './operations/store-faults.ts';
import { VOLUME_OPERATIONS } from './operations/volumes.ts';
import { type Plan, planOf } from './plan.ts';
import type { Operation } from './run.ts';
import { modelScenario } from './scenario.ts';

const STEPS = 50;

const OPERATIONS: readonly Operation[] = [
  ...AGING_OPERATIONS,
  ...VOLUME_OPERATIONS.filter(({ name }) => !['write', 'snapshot', 'rename', 'label'].includes(name)),
  ...OBJECT_OPERATIONS.filter(({ name }) => ['snapshot to object', 'clone from object', 'download'].includes(name)),
  ...MAINTENANCE,
  ...STORE_FAULTS,
  ...DISASTERS.map((disaster) => ({
    ...disaster,
    weight: disaster.weight / 3,
    prelude: ['cluster backup', 'age', 'wait', 'gc run'],
  })),
];

function planOfSeed(seed: number): Plan {
  const plan = planOf(seed, OPERATIONS);
  return { ...plan, steps: plan.steps.slice(0, STEPS), isAged: true, isOld: seed % 2 === 1 && !isEncryptedSeed(seed) };
}

export const MODEL_AGED = modelScenario('model-aged', planOfSeed, AGING_BUGS);
