/** Chooses the nodes that a drain asks to accept its volumes. */

import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { NodeRecord } from '../../registry/index.ts';

/** Each candidate costs a call, and perhaps two connections. */
export const CANDIDATES_PER_ROUND = 16;

/**
 * Returns the other nodes that are connected, or that have a lease and can be dialled. In a large cluster, each round's
 * candidates are spread over all names and differ by node: neighbors by name often share a rack and drain together.
 * Drained nodes come last.
 */
export function drainCandidates(
  self: string,
  nodes: readonly Pick<NodeRecord, 'name' | 'alive' | 'drained'>[],
  links: Pick<ClusterLinks, 'isConnected' | 'isDormant'>,
): string[] {
  const reachable = nodes.filter(
    ({ name, alive }) => name !== self && (links.isConnected(name) || (alive && links.isDormant(name))),
  );
  const stride = Math.ceil(reachable.length / CANDIDATES_PER_ROUND);
  const offset = nodes.findIndex(({ name }) => name === self) + 1;
  return reachable
    .map(({ name, drained }, place) => ({ name, round: drained ? stride : (place + offset) % stride }))
    .sort((a, b) => a.round - b.round)
    .map(({ name }) => name);
}
