/** Runs the production `Membership` of a simulated node, over links that exist while both ends are up. */
import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import { Membership, type MembershipOptions } from '../../../src/node/control/membership/membership.ts';
import type { ControlProcess } from '../ownership/randomized/control-process.ts';

export interface Surroundings {
  readonly zone: string;
  /** True if this node has a standing link to a running peer. */
  readonly isConnected: (peer: string) => boolean;
}

export function startMembership(control: ControlProcess, { zone, isConnected }: Surroundings): Membership {
  const { name, raft, registry, host } = control;
  // No node of the scenario misses a swap of voters, so none depends on the response to a query.
  const refuse = () => Promise.reject(new ArchipelagoError('unavailable', 'the simulation does not carry queries'));
  const links = { setMembers: () => undefined, isConnected, requestOnce: refuse, call: refuse };
  const options = {
    self: name,
    clusterId: 'cloud',
    raft,
    registry,
    links: links as unknown as MembershipOptions['links'],
    firstMembers: [],
    alone: Promise.resolve(),
    placement: { zone, voter: true },
    clock: host.clock,
    log: silentLog,
    onRemoved: () => undefined,
  };
  return new Membership(options);
}
