import { DRAIN_BUGS } from '../../bugs/drains.ts';
import { FENCE_BUGS } from '../../bugs/fences.ts';
import { FORWARDING_BUGS } from '../../bugs/forwarding.ts';
import { LEASE_BUGS } from '../../bugs/leases.ts';
import { REVERT_BUGS } from '../../bugs/reverts.ts';
import type { WorldBug, WorldHooks } from './bug.ts';
import { FORWARDING_WORLD_BUGS } from './forwarding.ts';
import { LEASE_WORLD_BUGS } from './leases.ts';
import { OWNER_WORLD_BUGS } from './owners.ts';

/** Bugs that are planted only in randomized runs. */
export const WORLD_BUGS: readonly WorldBug[] = [...LEASE_WORLD_BUGS, ...OWNER_WORLD_BUGS, ...FORWARDING_WORLD_BUGS];

/** Bugs of scripted histories that can also be planted in randomized runs. */
export const TOLD_IN_WORLDS: readonly WorldHooks[] = [
  LEASE_BUGS,
  FENCE_BUGS,
  DRAIN_BUGS,
  FORWARDING_BUGS,
  REVERT_BUGS,
].flatMap((bugs) => Object.values(bugs).map(({ name, plant }) => ({ name, data: plant })));
