/** Lists and shows volumes: the registry's records, combined with the statistics of all responsive nodes. */
import type { VolumeView } from '../../../api/admin.ts';
import type { Input } from '../../../api/handlers.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import type { ClusterAccess } from './cluster-access.ts';
import { type GatheredStats, gatherStats, UNKNOWN, volumeView } from './volume-views.ts';

/** The store may have to read ten thousand volumes. */
const STORE_TIMEOUT_MS = 10_000;

/** Requests statistics only for the volumes of the page. */
export async function listVolumes(
  cluster: ClusterAccess,
  { label, origin, limit, after }: Input<'listVolumes'>['query'],
): Promise<VolumeView[]> {
  const { registry } = cluster;
  await cluster.barrier();
  const originId = origin === undefined ? null : registry.idOf(origin);
  if (origin !== undefined && originId === null) {
    const hint = 'if it was removed, use its id, as in id:42';
    throw new ArchipelagoError('not-found', `there is no volume or snapshot '${origin}'`, { hint });
  }
  const [key, value] = label?.split(/=(.*)/s) ?? [];
  const page: VolumeRecord[] = [];
  for (const record of registry.volumes(after)) {
    if (page.length === limit) break;
    const matches = (!key || record.labels[key] === value) && (originId === null || record.originId === originId);
    if (record.importer === null && matches) page.push(record);
  }
  const stats = await gather(cluster, page);
  return page.map((record) => volumeView(registry, record, stats));
}

export async function viewVolume(cluster: ClusterAccess, record: VolumeRecord): Promise<VolumeView> {
  return volumeView(cluster.registry, record, await gather(cluster, [record]));
}

/** Collects statistics from the responsive nodes, and from the store for volumes that no node has open. */
async function gather(cluster: ClusterAccess, records: readonly VolumeRecord[]): Promise<GatheredStats> {
  const ids = records.map(({ id }) => id);
  const members = ids.length === 0 ? [] : cluster.members();
  const responses = await Promise.all(members.map((node) => cluster.tryNode(node, 'stats', { ids })));
  const reported = responses.filter((response) => response !== null);
  const open = gatherStats(reported);
  const closed = records
    .filter(({ id, kind }) => kind === 'volume' && open.get(id)?.blocks == null)
    .map(({ id }) => id);
  if (closed.length === 0) return open;
  const stored = await cluster.tryNode(cluster.node, 'storedBlocks', { ids: closed }, STORE_TIMEOUT_MS);
  return gatherStats([...reported, stored ?? closed.map((id) => ({ id, clients: 0, blocks: UNKNOWN }))]);
}
