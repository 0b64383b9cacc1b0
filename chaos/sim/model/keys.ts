/** The model scenario for credentials: tenants change their keys and members between disasters. */
import { ACCESS_MERGES } from '../../../src/recovery/fates/merge-rules.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { DISASTERS } from './operations/disasters.ts';
import { KEY_OPERATIONS } from './operations/keys.ts';
import { USER_OPERATIONS } from './operations/users.ts';
import { planOf } from './plan.ts';
import { type ModelBug, replace } from './planting.ts';
import type { Operation } from './run.ts';
import { modelScenario } from './scenario.ts';

/** Revocations that the store's registry backup has, and an older file or survivor lacks. */
const prelude = ['cluster backup', 'key revoke', 'key create', 'change member', 'key revoke', 'wait', 'wait'];

const MIX: readonly Operation[] = [
  ...USER_OPERATIONS,
  ...KEY_OPERATIONS,
  ...DISASTERS.map((disaster) => ({ ...disaster, weight: 3, prelude })),
];

function skipInAdoption(skipped: 'dropKey' | 'adoptKey') {
  const rule = ACCESS_MERGES['user.keys'];
  return replace(rule, rule.commands, (original, states) => original(states).filter(({ type }) => type !== skipped));
}

const BUGS: readonly ModelBug[] = [
  {
    name: 'adoption-keeps-revoked-key',
    mistake: '`gc adopt` keeps a key that a newer backup records as revoked',
    seed: 2,
    caughtBy: 'newest-state-wins',
    plant: () => skipInAdoption('dropKey'),
  },
  {
    name: 'adoption-forgets-named-keys',
    mistake: '`gc adopt` takes users from a newer backup, but not their named keys',
    seed: 5,
    caughtBy: 'newest-state-wins',
    plant: () => skipInAdoption('adoptKey'),
  },
];

export const MODEL_KEYS = modelScenario('model-keys', (seed) => ({ ...planOf(seed, MIX), level: LATEST_LEVEL }), BUGS);
