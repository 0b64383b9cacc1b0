/** Requests the statistics of volumes from their owners, and from the nodes that may have clients of them. */
import type { ErrorBody, VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { VolumeStats } from '../../volume/index.ts';

/** A node without a report receives at most this many ids. For more, it returns all volumes that it has open. */
const MAX_BROADCAST_IDS = 100;

export interface StatsRequest {
  /** If false, only the client counts are complete. */
  readonly needsOwners: boolean;
  readonly timeoutMs?: number;
}

export interface FailedNode {
  readonly node: string;
  readonly error: ErrorBody;
  /** The volumes that have clients there, by the node's current report. Undefined if it has no such report. */
  readonly reported: readonly VolumeId[] | undefined;
}

export interface StatsResponses {
  readonly responses: readonly (readonly VolumeStats[])[];
  readonly failed: readonly FailedNode[];
}

/** The records must have been read after a read barrier. */
export async function requestStats(
  cluster: ClusterAccess,
  records: readonly VolumeRecord[],
  { needsOwners, timeoutMs }: StatsRequest,
): Promise<StatsResponses> {
  const ids = records.map(({ id }) => id);
  if (ids.length === 0) return { responses: [], failed: [] };
  const reported = await cluster.reportedClients(ids);
  const wanted = new Map([...reported].map(([node, used]) => [node, new Set<VolumeId>(used)]));
  if (needsOwners) for (const { id, owner } of records) if (owner !== null) wanted.get(owner.node)?.add(id);
  for (const id of ids) for (const node of cluster.registry.clientNodesOf(id)) wanted.get(node)?.add(id);
  const all = ids.length <= MAX_BROADCAST_IDS ? { ids } : {};
  const nodes = cluster.members().filter((node) => wanted.get(node)?.size !== 0);
  const queryFor = (node: string) => (wanted.has(node) ? { ids: [...wanted.get(node)!] } : all);
  const outcomes = await cluster.atNodes(nodes, 'stats', queryFor, timeoutMs);
  return {
    responses: outcomes.flatMap((outcome) => ('error' in outcome ? [] : [outcome.value])),
    failed: nodes.flatMap((node, place) => {
      const outcome = outcomes[place]!;
      return 'error' in outcome ? { node, error: outcome.error, reported: reported.get(node) } : [];
    }),
  };
}

/** Returns the failed nodes that may have clients of a volume, or its open map. */
export function unresponsiveNodesOf(
  { registry }: ClusterAccess,
  { id, owner }: VolumeRecord,
  failed: readonly Omit<FailedNode, 'error'>[],
): string[] {
  const matters = ({ node, reported }: Omit<FailedNode, 'error'>) =>
    registry.node(node)?.alive
      ? owner?.node === node || (reported?.includes(id) ?? true)
      : registry.clientNodesOf(id).includes(node);
  return failed.filter(matters).map(({ node }) => node);
}
