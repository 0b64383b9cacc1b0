/** Sorts all matches of a list, without blocking the event loop. */
import type { LoadView, VolumeOrder } from '../../api/admin.ts';
import type { Input } from '../../api/handlers.ts';
import { MAX_LOAD_VOLUMES } from '../../api/load.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { collectStats } from '../volumes/lists.ts';
import { gatherStats, volumeView } from '../volumes/views.ts';
import type { Coverage } from './coverage.ts';

/** Null stands for a value that is unknown or does not apply. */
type SortKey = (record: VolumeRecord) => number | null;

export interface ListSources {
  readonly cluster: ClusterAccess;
  readonly coverage: Coverage;
  clusterLoad(input: Input<'clusterLoad'>): Promise<LoadView>;
}

const ofVolumes =
  (keyOf: SortKey): SortKey =>
  (record) =>
    record.kind === 'volume' ? keyOf(record) : null;

/** `records` must be in name order. Equal values stay in that order, so pages do not overlap. Null comes last. */
export async function sortRecords(
  records: readonly VolumeRecord[],
  order: VolumeOrder,
  isDescending: boolean,
  sources: ListSources,
): Promise<readonly VolumeRecord[]> {
  if (order === 'name') return isDescending ? records.toReversed() : records;
  const keyOf = await sortKeyOf(order, records, sources);
  const groups = new Map<number, VolumeRecord[]>();
  const addToGroup = (record: VolumeRecord) => {
    const value = keyOf(record);
    const key = value === null ? Number.POSITIVE_INFINITY : isDescending ? -value : value;
    if (groups.has(key)) groups.get(key)!.push(record);
    else groups.set(key, [record]);
  };
  await visitInSlices(records, addToGroup, sources.coverage.costOf);
  const sorted: VolumeRecord[] = [];
  // A typed array sorts without a callback, which is fast enough for one turn.
  await visitInSlices(new Float64Array([...groups.keys()]).sort(), (key) => {
    for (const record of groups.get(key)!) sorted.push(record);
  });
  return sorted;
}

async function sortKeyOf(
  order: Exclude<VolumeOrder, 'name'>,
  records: readonly VolumeRecord[],
  sources: ListSources,
): Promise<SortKey> {
  const { cluster, coverage } = sources;
  const { registry } = cluster;
  switch (order) {
    case 'size':
      return ({ sizeBytes }) => sizeBytes;
    case 'created':
      return ({ createdAt }) => Date.parse(createdAt);
    case 'owner': {
      const places = new Map(registry.nodes().map(({ name }, place) => [name, place]));
      return ({ owner }) => (owner && places.get(owner.node)) ?? null;
    }
    case 'children':
      return (record) => coverage.childrenOf(record).length;
    case 'schedules':
      return ofVolumes((volume) => {
        const schedules = coverage.schedulesOf(volume);
        return schedules.every(({ state }) => state === 'active') ? schedules.length : -1;
      });
    case 'last-backup':
      return ofVolumes((volume) => {
        const backup = coverage.lastBackupOf(volume);
        return backup === null ? 0 : Date.parse(backup.snapshotAt);
      });
    case 'clients': {
      // The open volumes of all nodes are far fewer than the snapshots that may match.
      const outcomes = await cluster.atNodes(cluster.members(), 'stats', () => ({}));
      const stats = gatherStats(outcomes.map((outcome) => ('error' in outcome ? [] : outcome.value)));
      return ({ id }) => stats.get(id)?.clients ?? 0;
    }
    case 'allocated': {
      // The record of a snapshot has its allocation.
      const volumes = records.filter(({ kind }) => kind === 'volume');
      const stats = await collectStats(cluster, volumes);
      return (record) => {
        const { allocatedBytes, size } = volumeView(registry, record, stats);
        return allocatedBytes && Math.min(allocatedBytes, size);
      };
    }
    case 'iops': {
      const { volumes } = await sources.clusterLoad({ query: { limit: MAX_LOAD_VOLUMES, sort: 'iops' } });
      const rates = new Map(volumes.map(({ id, readIops, writeIops }) => [Number(id), readIops + writeIops]));
      return ({ id }) => rates.get(id) ?? 0;
    }
  }
}
