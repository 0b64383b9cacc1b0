/**
 * Plans the promotion of a standby's replicas. A dry run reports the plan, and the real run executes it.
 *
 * 1. The volumes that the replicas replace are set aside. All go first, because the source may have exchanged names.
 * 2. Each replica whose name is free then becomes a volume, in its account if that still has the same tenant.
 *
 * Invariant: a plan deletes and overwrites nothing.
 */
import { ACCOUNT_LABEL } from '../../base/index.ts';
import { type Labels, NAME_TAKEN, type NamedVolume, type Obstacle, type SetAside, VolumeNames } from './placement.ts';

/** What the name of an account means in this cluster for the tenant of a replica. */
export type TenantFacts =
  | { readonly state: 'same' | 'vacant' | 'reused' }
  | { readonly state: 'conflict'; readonly problem: string };

export interface ReplicaFacts extends NamedVolume {
  readonly isPromoted: boolean;
  readonly obstacle: Obstacle | null;
  /** `obstacle` is set for one that has a client. */
  readonly replaced: readonly (NamedVolume & SetAside & { readonly obstacle: Obstacle | null })[];
  /** Set if a former client may reconnect by its name. */
  readonly reservation: Obstacle | null;
  /** Null unless it has an account, whose tenant its backup identifies. */
  readonly tenant: (TenantFacts & { readonly accountId: string }) | null;
  readonly grantees: readonly string[];
}

export interface PromotionFacts {
  readonly replicas: readonly ReplicaFacts[];
  /** At least the volumes that have one of the names or Ganeti disks of the replicas and of what they replace. */
  readonly volumes: readonly NamedVolume[];
}

export interface ReplicaPlan {
  readonly setAside: readonly SetAside[];
  readonly state: 'present' | 'planned' | Obstacle['state'];
  readonly problem: string | null;
  /** The labels that it gets, including its account. */
  readonly labels: Labels;
  readonly warnings: readonly string[];
}

/** Returns one plan for each replica. */
export function planPromotion({ replicas, volumes }: PromotionFacts): ReplicaPlan[] {
  const names = new VolumeNames(volumes);
  const prepared = replicas.map((replica) => planSetAside(replica, names));
  const tenants = new Map(
    replicas.flatMap(({ labels, tenant }) =>
      tenant?.state === 'same' ? [[labels[ACCOUNT_LABEL]!, tenant.accountId] as const] : [],
    ),
  );
  return replicas.map((replica, place): ReplicaPlan => {
    const { setAside, obstacle: first } = prepared[place]!;
    const warnings = setAside.map(({ newName }) => `the volume that it replaces keeps its data as '${newName}'`);
    const plan = { setAside, warnings, labels: replica.labels, problem: null };
    if (replica.isPromoted) return { ...plan, state: 'present' };
    const taken = { state: 'conflict', problem: `${NAME_TAKEN}; rename it, and repeat the promotion` } as const;
    const obstacle = first ?? (names.has(replica.name) ? taken : replica.reservation);
    if (obstacle !== null) return { ...plan, ...obstacle };
    const placement = names.place(replica);
    warnings.push(...placement.warnings);
    const { [ACCOUNT_LABEL]: account, ...others } = placement.labels;
    const refusal = account === undefined ? null : claimAccount(account, replica, tenants);
    if (refusal !== null) warnings.push(`it does not return to account '${account}': ${refusal}`);
    const clients = replica.grantees.map((client) => `'${client}'`).join(', ');
    if (clients !== '') warnings.push(`the NBD access of ${clients} returns; repeat any later revocation`);
    return { ...plan, state: 'planned', labels: refusal === null ? placement.labels : others };
  });
}

function planSetAside({ isPromoted, obstacle, replaced }: ReplicaFacts, names: VolumeNames) {
  const setAside: SetAside[] = [];
  if (isPromoted || obstacle !== null) return { setAside, obstacle };
  for (const old of replaced) {
    const refusal = old.obstacle ?? names.setAside(old, old.newName);
    if (refusal !== null) return { setAside, obstacle: refusal };
    setAside.push({ id: old.id, newName: old.newName });
  }
  return { setAside, obstacle: null };
}

/** `tenants` has the tenant of each name. Returns why the replica's tenant cannot have this one, or null. */
function claimAccount(name: string, { tenant }: ReplicaFacts, tenants: Map<string, string>): string | null {
  if (tenant === null) return 'its backup does not identify the tenant';
  if (tenant.state === 'conflict') return tenant.problem;
  if (tenant.state === 'reused') return null;
  if (!tenants.has(name)) tenants.set(name, tenant.accountId);
  return tenants.get(name) === tenant.accountId ? null : 'another tenant of the source has this name too';
}
