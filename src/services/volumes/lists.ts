/** Shows volumes: the registry's records, combined with the statistics of all responsive nodes. */
import type { VolumeView } from '../../api/admin.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { requestStats, type StatsResponses, unresponsiveNodesOf } from './stats.ts';
import { type GatheredStats, gatherStats, UNKNOWN, volumeView } from './views.ts';

/** The store may have to read ten thousand volumes. */
const STORE_TIMEOUT_MS = 10_000;

/** `received` saves the request for the statistics. */
export async function viewVolume(
  cluster: ClusterAccess,
  record: VolumeRecord,
  received?: StatsResponses,
): Promise<VolumeView> {
  return volumeView(cluster.registry, record, await collectStats(cluster, [record], true, received));
}

/** Like `viewVolume`, with the progress of fencing. */
export async function viewVolumeInDetail(
  cluster: ClusterAccess,
  record: VolumeRecord,
): Promise<VolumeView & { unfencedBytes?: number }> {
  const stats = await collectStats(cluster, [record]);
  const blocks = stats.get(record.id)?.unfencedBlocks;
  const view = volumeView(cluster.registry, record, stats);
  return blocks === undefined ? view : { ...view, unfencedBytes: blocks * record.blockSizeBytes };
}

/** Collects statistics from the responsive nodes, and from the store for volumes that no node has open. */
export async function collectStats(
  cluster: ClusterAccess,
  records: readonly VolumeRecord[],
  needsStore = true,
  received?: StatsResponses,
): Promise<GatheredStats> {
  const { responses, failed } = received ?? (await requestStats(cluster, records, { needsOwners: needsStore }));
  const stored = needsStore ? await readClosed(cluster, records, gatherStats(responses)) : [];
  const gathered = gatherStats([...responses, stored]);
  for (const record of failed.length === 0 ? [] : records) {
    const unresponsiveNodes = unresponsiveNodesOf(cluster, record, failed);
    if (unresponsiveNodes.length === 0) continue;
    const { clients = 0, blocks = null, ...rest } = gathered.get(record.id) ?? {};
    // The header in the store lacks what the owner has written since its last checkpoint.
    const isUnknown = record.owner === null ? !record.clean : unresponsiveNodes.includes(record.owner.node);
    gathered.set(record.id, { ...rest, clients, blocks: isUnknown ? UNKNOWN : blocks, unresponsiveNodes });
  }
  return gathered;
}

async function readClosed(cluster: ClusterAccess, records: readonly VolumeRecord[], open: GatheredStats) {
  const ids = records.filter(({ id, kind }) => kind === 'volume' && open.get(id)?.blocks == null).map(({ id }) => id);
  if (ids.length === 0) return [];
  const stored = await cluster.tryNode(cluster.node, 'storedBlocks', { ids }, STORE_TIMEOUT_MS);
  return stored ?? ids.map((id) => ({ id, clients: 0, blocks: UNKNOWN }));
}
