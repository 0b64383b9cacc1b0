/** The model scenarios for backups, restores and retention. */
import { LATEST_LEVEL } from '../../../../src/registry/index.ts';
import { DISASTERS } from '../operations/disasters.ts';
import { MAINTENANCE } from '../operations/maintenance.ts';
import { OBJECT_OPERATIONS } from '../operations/objects.ts';
import { STORE_FAULTS } from '../operations/store-faults.ts';
import { TRASH_OPERATIONS } from '../operations/trash.ts';
import { VOLUME_OPERATIONS } from '../operations/volumes.ts';
import { type Plan, planOf } from '../plan.ts';
import type { Operation, Run } from '../run.ts';
import { modelScenario } from '../scenario.ts';
import { BACKUP_BUGS } from './bugs.ts';
import { makeDeterministic } from './determinism.ts';
import { RETENTION_BUGS, RETENTION_OPERATIONS } from './retention.ts';
import { SITE_BACKUPS } from './site-operations.ts';
import { checkLeftovers, VOLUME_BACKUPS } from './volume-operations.ts';

/** Changes that the newest registry backup may lack. */
const PRELUDE = ['backup create', 'cluster backup', 'wait', 'backup restore', 'write', 'backup create', 'gc run'];

const OPERATIONS: readonly Operation[] = [
  ...VOLUME_OPERATIONS,
  ...OBJECT_OPERATIONS,
  ...MAINTENANCE,
  ...STORE_FAULTS,
  ...TRASH_OPERATIONS.map((operation) => ({ ...operation, weight: operation.weight / 3 })),
  ...VOLUME_BACKUPS,
  ...SITE_BACKUPS,
  ...DISASTERS.map((disaster) => ({
    ...disaster,
    weight: 0.7,
    prelude: PRELUDE,
    perform: (run: Run) => disaster.perform(run).then(() => confirmRecovery(run)),
  })),
];

/** An unconfirmed cluster refuses the target. */
async function confirmRecovery(run: Run): Promise<void> {
  if (run.registry.collection().awaitsConfirmation)
    await run.succeed(run.anyNode().propose({ type: 'confirmRecovery' }));
}

function backupPlanOf(seed: number): Plan {
  const plan = planOf(seed, OPERATIONS);
  const last = { operation: { name: 'check leftovers', weight: 0, perform: checkLeftovers }, seed };
  return { ...plan, level: LATEST_LEVEL, steps: [...plan.steps, last], setUp: makeDeterministic };
}

export const MODEL_BACKUPS = modelScenario('model-backups', backupPlanOf, BACKUP_BUGS);

const BETWEEN_RUNS = ['create', 'remove', 'rename', 'snapshot', 'elect'];
const RETENTION_STEPS = 50;

function retentionPlanOf(seed: number): Plan {
  const others = OPERATIONS.filter(({ name }) => BETWEEN_RUNS.includes(name)).map((each) => ({ ...each, weight: 1 }));
  const plan = planOf(seed, [...RETENTION_OPERATIONS, ...others]);
  return { ...plan, steps: plan.steps.slice(0, RETENTION_STEPS), setUp: makeDeterministic };
}

export const MODEL_RETENTION = modelScenario('model-retention', retentionPlanOf, RETENTION_BUGS);
