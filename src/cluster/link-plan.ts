/**
 * Chooses the control links that stand: those with a voter or the leader at one end. Each node decides from its own
 * view of the cluster. Views may differ, because a link stays open while either end wants it.
 */

import type { LinkPolicy } from '../net/index.ts';
import type { RaftNode } from '../raft/index.ts';

/** A node whose Raft log names no voter yet treats this many members as voters. */
const GUESSED_VOTERS = 7;
/** Each multiple of this many members lengthens the keep-alive interval, which bounds a voter's rate of keep-alives. */
const MEMBERS_PER_KEEP_ALIVE_STEP = 256;

/** A node's view of the cluster. */
export interface Topology {
  /** Includes the outgoing voters of a joint configuration. */
  readonly voters: readonly string[];
  readonly leader: string | null;
}

export interface LinkChoice {
  readonly policy: LinkPolicy;
  readonly keepAliveFactor: number;
}

/** `hinted` are voters that the local Raft log may lack; see `membership/voter-search.ts`. */
export function topologyOf(raft: Pick<RaftNode, 'coreStatus'>, hinted: readonly string[] = []): Topology {
  const { configuration, leader } = raft.coreStatus();
  return { voters: [...configuration.voters, ...configuration.outgoing, ...hinted], leader };
}

/** Returns a function that chooses the link from `self` to a peer. `members` includes `self`. */
export function planLinks(self: string, members: readonly string[], topology: Topology): (peer: string) => LinkChoice {
  const { voters, leader } = topology;
  const hubs = new Set(voters.length > 0 ? voters : members.slice(0, GUESSED_VOTERS));
  if (leader !== null) hubs.add(leader);
  const slowFactor = Math.ceil(members.length / MEMBERS_PER_KEEP_ALIVE_STEP);
  return (peer) => {
    if (hubs.has(self) === hubs.has(peer))
      return { policy: hubs.has(self) ? 'mutual' : 'on-demand', keepAliveFactor: 1 };
    // Leases depend on the leader's links, so their failure must be detected quickly.
    const keepAliveFactor = leader === self || leader === peer ? 1 : slowFactor;
    return { policy: hubs.has(self) ? 'accept' : 'dial', keepAliveFactor };
  };
}
