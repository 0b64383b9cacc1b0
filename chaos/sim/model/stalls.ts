/** The model scenario for stale owners, and for calls that are late, repeated or fail. Its leases expire. */
import { FAULTY_CALL_BUGS, FAULTY_CALLS, withDuplicates } from './operations/faulty-calls.ts';
import { GROUP_OPERATIONS } from './operations/group-snapshots.ts';
import { MAINTENANCE } from './operations/maintenance.ts';
import { STALE_OWNER_BUGS, STALE_OWNERS } from './operations/stale-owners.ts';
import { TRASH_OPERATIONS } from './operations/trash.ts';
import { VOLUME_OPERATIONS } from './operations/volumes.ts';
import { type Plan, planOf } from './plan.ts';
import { modelScenario } from './scenario.ts';

/** Below the timeout of a group snapshot, so that a stale owner can still be a member. */
const LEASE_MS = 3000;
const STEPS = 60;

const BASIC_MIX = [
  ...VOLUME_OPERATIONS.map(withDuplicates),
  ...MAINTENANCE.filter(({ name }) => name !== 'wait'),
  ...STALE_OWNERS,
  ...FAULTY_CALLS,
];
const FULL_MIX = [...BASIC_MIX, ...[...GROUP_OPERATIONS, ...TRASH_OPERATIONS].map(withDuplicates)];

function planOfSeed(seed: number): Plan {
  const plan = planOf(seed, seed % 2 === 0 ? BASIC_MIX : FULL_MIX);
  // GC takes over the volumes of failed owners, which would look like the effect of a late request.
  return { ...plan, steps: plan.steps.slice(0, STEPS), leaseMs: LEASE_MS, collectsByItself: false };
}

export const MODEL_STALLS = modelScenario('model-stalls', planOfSeed, [...STALE_OWNER_BUGS, ...FAULTY_CALL_BUGS]);
