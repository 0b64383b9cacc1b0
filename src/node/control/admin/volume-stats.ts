/** Requests the statistics of volumes from their owners, and from the nodes that may have clients of them. */
import { ArchipelagoError, retryUntil, type VolumeId } from '../../../base/index.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import type { VolumeStats } from '../../../volume/index.ts';
import { type ClusterAccess, RETRY_MS } from './cluster-access.ts';

/** A node without a report receives at most this many ids. For more, it returns all volumes that it has open. */
const MAX_BROADCAST_IDS = 100;
/** With the default lease, a node that has failed loses its report well within this time. */
const IN_USE_TIMEOUT_MS = 10_000;

export interface StatsRequest {
  /** If false, only the client counts are complete. */
  readonly needsBlocks: boolean;
  /** If true, a node that has reported clients must respond. Otherwise the request fails with `unavailable`. */
  readonly isInUseCheck: boolean;
}

/** Returns the responses of the responsive nodes. The records must have been read after a read barrier. */
export async function requestStats(
  cluster: ClusterAccess,
  records: readonly VolumeRecord[],
  { needsBlocks, isInUseCheck }: StatsRequest,
): Promise<VolumeStats[][]> {
  const ids = records.map(({ id }) => id);
  if (ids.length === 0) return [];
  const attempt = async () => {
    const reported = await cluster.reportedClients(ids);
    const wanted = new Map([...reported].map(([node, used]) => [node, new Set<VolumeId>(used)]));
    if (needsBlocks) for (const { id, owner } of records) if (owner !== null) wanted.get(owner.node)?.add(id);
    const all = ids.length <= MAX_BROADCAST_IDS ? { ids } : {};
    const nodes = cluster.members().filter((node) => wanted.get(node)?.size !== 0);
    const responses = await cluster.tryNodes(nodes, 'stats', (node) =>
      wanted.has(node) ? { ids: [...wanted.get(node)!] } : all,
    );
    const silent = nodes.find((node, place) => responses[place] === null && reported.get(node)?.length);
    if (!isInUseCheck || silent === undefined) return responses.filter((response) => response !== null);
    throw new ArchipelagoError(
      'unavailable',
      `node ${silent} has clients of '${records[0]!.name}', and does not respond`,
      {
        hint: 'try again; `archipelago cluster status` shows the state of the node',
      },
    );
  };
  const retryOn = ({ code }: ArchipelagoError) => code === 'unavailable';
  return retryUntil({ clock: cluster.clock, timeoutMs: IN_USE_TIMEOUT_MS, intervalMs: RETRY_MS, retryOn }, attempt);
}
