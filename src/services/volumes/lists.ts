/** Shows volumes: the registry's records, combined with the statistics of all responsive nodes. */
import type { VolumeView } from '../../api/admin.ts';
import { pause } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { requestStats, type StatsResponses, unresponsiveNodesOf } from './stats.ts';
import { type GatheredStats, gatherStats, UNKNOWN, volumeView } from './views.ts';

/** The store may have to read ten thousand volumes. */
const STORE_TIMEOUT_MS = 10_000;
/** How long a detailed view waits for a new owner to open the map, and how often it asks. */
const OPENING_TIMEOUT_MS = 2000;
const OPENING_POLL_MS = 50;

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
  const { clock, registry } = cluster;
  const deadlineMs = clock.nowMs() + OPENING_TIMEOUT_MS;
  let stats = await collectStats(cluster, [record]);
  while (stats.get(record.id)?.isOutdated && clock.nowMs() < deadlineMs) {
    await pause(clock, OPENING_POLL_MS);
    stats = await collectStats(cluster, [registry.recordById(record.id) ?? record]);
  }
  const blocks = stats.get(record.id)?.unfencedBlocks;
  const view = volumeView(registry, record, stats);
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
  const open = gatherStats(responses);
  const closed = needsStore ? records.filter(({ id, kind }) => kind === 'volume' && open.get(id)?.blocks == null) : [];
  const gathered = gatherStats([...responses, await readClosed(cluster, closed)]);
  // An owner that is still opening the map has a journal to replay, which the header does not count.
  for (const { id, owner } of closed)
    if (owner !== null && !failed.some(({ node }) => node === owner.node))
      gathered.set(id, { clients: 0, blocks: null, ...gathered.get(id), isOutdated: true });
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

async function readClosed(cluster: ClusterAccess, records: readonly VolumeRecord[]) {
  const ids = records.map(({ id }) => id);
  if (ids.length === 0) return [];
  const stored = await cluster.tryNode(cluster.node, 'storedBlocks', { ids }, STORE_TIMEOUT_MS);
  return stored ?? ids.map((id) => ({ id, clients: 0, blocks: UNKNOWN }));
}
