/** Runs the production `Membership` of a simulated node, over standing links that exist while both ends are up. */
import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import type { Standing } from '../../../src/cluster/joining.ts';
import { Membership, type MembershipOptions } from '../../../src/cluster/membership/membership.ts';
import type { ControlProcess } from '../ownership/randomized/control-process.ts';

export interface Surroundings {
  readonly zone: string;
  /** True if this node has a standing link to a running peer. */
  readonly isConnected: (peer: string) => boolean;
  /** Queries a connected peer. */
  readonly findVoters: (peer: string) => Promise<Standing>;
}

export function startMembership(control: ControlProcess, { zone, isConnected, findVoters }: Surroundings): Membership {
  const { name, raft, registry, host, leases } = control;
  // No node of the scenario misses a swap of voters, so none needs a connection as a non-member.
  const requestOnce = () => Promise.reject(new ArchipelagoError('unavailable', 'only standing links are simulated'));
  const links = { setMembers: () => undefined, isConnected, requestOnce, call: findVoters };
  return new Membership({
    self: name,
    config: { clusterId: 'cloud', zone, voter: true, replaceVoterAfterMs: 60_000, raft: { electionTimeoutMs: 1_000 } },
    raft,
    registry,
    links: links as unknown as MembershipOptions['links'],
    firstMembers: [],
    alone: Promise.resolve(),
    hasLease: () => leases.valid,
    clock: host.clock,
    log: silentLog,
    onRemoved: () => undefined,
  });
}
