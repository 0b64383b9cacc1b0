/**
 * The model scenario on a store with write logs, for aged volumes. Odd seeds have disasters and a full store, and even
 * seeds have stale owners.
 */
import { Prng } from '../../../src/base/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { drawLogging } from '../logging.ts';
import { AGING_OPERATIONS } from './operations/aging.ts';
import { DISASTERS } from './operations/disasters.ts';
import { GROUP_OPERATIONS } from './operations/group-snapshots.ts';
import { LOG_DAMAGE } from './operations/log-damage.ts';
import { LOGGED_WRITE_BUGS, LOGGED_WRITES } from './operations/logged-writes.ts';
import { MAINTENANCE } from './operations/maintenance.ts';
import { STALE_OWNERS } from './operations/stale-owners.ts';
import { STORE_FAULTS } from './operations/store-faults.ts';
import { TRASH_OPERATIONS } from './operations/trash.ts';
import { VOLUME_OPERATIONS } from './operations/volumes.ts';
import { type Plan, planOf } from './plan.ts';
import type { Operation } from './run.ts';
import { modelScenario } from './scenario.ts';

const STEPS = 40;
const LEASE_MS = 3000;
/** Later on, clones and snapshots share most bases, which prevents merges. */
const MERGING = ['create', 'merge after snapshot', 'merge after snapshot', 'snapshot'];

const COMMON: readonly Operation[] = [
  ...LOGGED_WRITES,
  ...VOLUME_OPERATIONS.filter(({ name }) => !['rename', 'label'].includes(name)),
  ...AGING_OPERATIONS.map((operation) => ({ ...operation, weight: 3 })),
  ...GROUP_OPERATIONS,
  ...TRASH_OPERATIONS,
  ...MAINTENANCE.map((operation) => ({ ...operation, prelude: ['write burst'] })),
];
const WITH_DISASTERS = [
  ...COMMON,
  ...STORE_FAULTS.map((fault) => ({ ...fault, weight: Math.max(3, fault.weight), prelude: ['write burst'] })),
  ...LOG_DAMAGE.map((damage) => ({ ...damage, prelude: ['write burst'] })),
  ...DISASTERS.map((each) => ({ ...each, prelude: ['cluster backup', 'snapshot', 'resize', 'gc run', 'write burst'] })),
];
const WITH_STALLS = [...COMMON, ...STALE_OWNERS];

function planOfSeed(seed: number): Plan {
  const hasStalls = seed % 2 === 0;
  const plan = planOf(seed, hasStalls ? WITH_STALLS : WITH_DISASTERS, seed % 3 === 0 ? MERGING : undefined);
  return {
    ...plan,
    // A run from the lowest level starts to log when it raises the level.
    ...(seed % 8 !== 1 && { level: LATEST_LEVEL }),
    ...(hasStalls && { leaseMs: LEASE_MS, collectsByItself: false }),
    steps: plan.steps.slice(0, STEPS),
    isAged: true,
    isStoreExact: true,
    logging: drawLogging(new Prng(seed).fork().fork()),
  };
}

export const MODEL_LOGGED = modelScenario('model-logged', planOfSeed, LOGGED_WRITE_BUGS);
