import { DRAIN_BUGS } from '../../bugs/drains.ts';
import { FENCE_BUGS } from '../../bugs/fences.ts';
import { FORWARDING_BUGS } from '../../bugs/forwarding.ts';
import { LEASE_BUGS } from '../../bugs/leases.ts';
import { REVERT_BUGS } from '../../bugs/reverts.ts';
import type { BugHooks, RandomizedBug } from './bug.ts';
import { RANDOMIZED_FORWARDING_BUGS } from './forwarding.ts';
import { RANDOMIZED_LEASE_BUGS } from './leases.ts';
import { RANDOMIZED_OWNER_BUGS } from './owners.ts';

/** Bugs that are planted only in randomized runs. */
export const RANDOMIZED_BUGS: readonly RandomizedBug[] = [
  ...RANDOMIZED_LEASE_BUGS,
  ...RANDOMIZED_OWNER_BUGS,
  ...RANDOMIZED_FORWARDING_BUGS,
];

/** Bugs of scripted histories that can also be planted in randomized runs. */
export const SCRIPTED_BUGS_IN_RANDOMIZED_RUNS: readonly BugHooks[] = [
  LEASE_BUGS,
  FENCE_BUGS,
  DRAIN_BUGS,
  FORWARDING_BUGS,
  REVERT_BUGS,
].flatMap((bugs) => Object.values(bugs).map(({ name, plant }) => ({ name, data: plant })));
