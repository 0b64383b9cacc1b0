/** Lists and shows volumes: the registry's records, combined with the statistics of all responsive nodes. */
import type { Output, VolumeRow, VolumeView } from '../../../api/admin.ts';
import type { Input } from '../../../api/handlers.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import type { ClusterAccess } from './cluster-access.ts';
import { visitInSlices } from './slices.ts';
import { candidatesOf, statesOf, volumeFilter } from './volume-filters.ts';
import { requestStats } from './volume-stats.ts';
import { type GatheredStats, gatherStats, UNKNOWN, volumeView } from './volume-views.ts';

/** The store may have to read ten thousand volumes. */
const STORE_TIMEOUT_MS = 10_000;

/** Requests statistics only for the volumes of the page, and only if `fields` needs them. */
export async function listVolumes(cluster: ClusterAccess, query: Input<'listVolumes'>['query']): Promise<VolumeView[]> {
  const { registry } = cluster;
  await cluster.barrier();
  const matches = volumeFilter(registry, query);
  const page: VolumeRecord[] = [];
  let toSkip = query.offset ?? 0;
  await visitInSlices(candidatesOf(registry, query, query.after), (record) => {
    if (matches(record) && toSkip-- <= 0) page.push(record);
    return page.length !== query.limit;
  });
  const fields = query.fields?.split(',') as (keyof VolumeRow)[] | undefined;
  const needsStore = fields?.includes('allocatedBytes') ?? true;
  const stats = needsStore || fields?.includes('clients') ? await gather(cluster, page, needsStore) : undefined;
  const views: VolumeView[] = [];
  await visitInSlices(page, (record) => {
    const view = volumeView(registry, record, stats);
    const values = fields?.map((field) => [field, field === 'states' ? statesOf(record) : view[field]]);
    views.push(values === undefined ? view : Object.fromEntries(values));
  });
  return views;
}

export async function countVolumes(
  cluster: ClusterAccess,
  query: Input<'countVolumes'>['query'],
): Promise<Output<'countVolumes'>> {
  await cluster.barrier();
  const matches = volumeFilter(cluster.registry, query);
  let total = 0;
  await visitInSlices(candidatesOf(cluster.registry, query), (record) => {
    if (matches(record)) total++;
  });
  return { total };
}

/** With `isInUseCheck`, throws `unavailable` rather than omit the clients that a node has reported. */
export async function viewVolume(
  cluster: ClusterAccess,
  record: VolumeRecord,
  { isInUseCheck = false } = {},
): Promise<VolumeView> {
  return volumeView(cluster.registry, record, await gather(cluster, [record], true, isInUseCheck));
}

/** Like `viewVolume`, with the progress of fencing. */
export async function viewVolumeInDetail(
  cluster: ClusterAccess,
  record: VolumeRecord,
): Promise<VolumeView & { unfencedBytes?: number }> {
  const stats = await gather(cluster, [record]);
  const blocks = stats.get(record.id)?.unfencedBlocks;
  const view = volumeView(cluster.registry, record, stats);
  return blocks === undefined ? view : { ...view, unfencedBytes: blocks * record.blockSizeBytes };
}

/** Collects statistics from the responsive nodes, and from the store for volumes that no node has open. */
async function gather(
  cluster: ClusterAccess,
  records: readonly VolumeRecord[],
  needsStore = true,
  isInUseCheck = false,
): Promise<GatheredStats> {
  const reported = await requestStats(cluster, records, { needsBlocks: needsStore, isInUseCheck });
  const open = gatherStats(reported);
  const closed = records
    .filter(({ id, kind }) => kind === 'volume' && open.get(id)?.blocks == null)
    .map(({ id }) => id);
  if (closed.length === 0 || !needsStore) return open;
  const stored = await cluster.tryNode(cluster.node, 'storedBlocks', { ids: closed }, STORE_TIMEOUT_MS);
  return gatherStats([...reported, stored ?? closed.map((id) => ({ id, clients: 0, blocks: UNKNOWN }))]);
}
