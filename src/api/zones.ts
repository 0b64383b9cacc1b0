/** Evaluates how the votes are spread over the zones, for the CLI, the dashboard and the metrics. */
import type { NodeView } from './cluster.ts';

export interface ZoneVotes {
  readonly zone: string;
  readonly votes: number;
  /** The number of voters in the cluster. */
  readonly all: number;
}

/** Returns the zone whose failure would end the quorum, or null. A single node has no votes to spread. */
export function majorityZone(nodes: readonly Pick<NodeView, 'role' | 'zone'>[]): ZoneVotes | null {
  const voters = nodes.filter(({ role }) => role === 'voter');
  for (const { zone } of nodes.length > 1 ? voters : []) {
    const votes = voters.filter((voter) => voter.zone === zone).length;
    if (zone !== undefined && 2 * votes >= voters.length) return { zone, votes, all: voters.length };
  }
  return null;
}
