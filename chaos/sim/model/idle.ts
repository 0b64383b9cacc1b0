/** The model scenario for skipped GC scans. Most operations stand alone between two idle periods. */
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { HASHMAP_OPERATIONS } from './operations/hashmaps.ts';
import { GARBAGE_SOURCES, IDLE, IDLING_BUGS } from './operations/idling.ts';
import { MAINTENANCE } from './operations/maintenance.ts';
import { MULTIPART_OPERATIONS } from './operations/multipart.ts';
import { OBJECT_OPERATIONS } from './operations/objects.ts';
import { STORE_FAULTS } from './operations/store-faults.ts';
import { VOLUME_OPERATIONS } from './operations/volumes.ts';
import { type Plan, planOf } from './plan.ts';
import { modelScenario } from './scenario.ts';

const STEPS = 40;
const SETTINGS = { level: LATEST_LEVEL, collectsByItself: true, gcIntervalMs: 30_000, isAged: true };

const OPERATIONS = [
  ...VOLUME_OPERATIONS,
  ...GARBAGE_SOURCES,
  ...OBJECT_OPERATIONS,
  ...MULTIPART_OPERATIONS,
  ...HASHMAP_OPERATIONS,
  ...MAINTENANCE.filter(({ name }) => name !== 'wait'),
  ...STORE_FAULTS,
];

function planOfSeed(seed: number): Plan {
  const plan = planOf(seed, OPERATIONS);
  const steps = plan.steps
    .slice(0, STEPS)
    .flatMap((step) => (step.seed % 5 === 0 ? [step] : [step, { ...step, operation: IDLE }]));
  return { ...plan, ...SETTINGS, steps };
}

export const MODEL_IDLE = modelScenario('model-idle', planOfSeed, IDLING_BUGS);
