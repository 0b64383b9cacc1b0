/** Describes the volumes of this cluster for a restore, which compares them with its backups. */
import type { PresentVolume } from '../../api/volumes/descriptions.ts';
import { ArchipelagoError, type PageRef, supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { samePage } from '../../mapper/index.ts';
import type { Registry, VolumeRecord } from '../../registry/index.ts';
import { isListed } from '../volumes/filters.ts';
import { describeVolume } from './descriptions.ts';

/** Each volume of a page is opened. */
const PAGE_COPIES = 16;

export function describePresent(registry: Registry, record: VolumeRecord, isWritten?: boolean): PresentVolume {
  const { snapshotAt, isPromoted = false } = record.restoredState ?? {};
  const state = snapshotAt && { snapshotAt, isPromoted, ...(isWritten !== undefined && { isWritten }) };
  return { ...describeVolume(registry, record), ...(state && { restoredState: state }) };
}

export function describeCopies(cluster: ClusterAccess, clusterId: string, after?: string): Promise<PresentVolume[]> {
  const { registry } = cluster;
  const page: VolumeRecord[] = [];
  for (const record of registry.sortedRecords(after)) {
    const isCopy = isListed(record) && record.restoredState && record.restoredFrom?.clusterId === clusterId;
    if (isCopy && page.push(record) === PAGE_COPIES) break;
  }
  return Promise.all(page.map(async (record) => describePresent(registry, record, await wasWritten(cluster, record))));
}

/** Reads the roots whose data a volume has at its owner, after all writes so far. Merges keep the first. */
export function readRoots(
  cluster: ClusterAccess,
  { id }: VolumeRecord,
): Promise<(PageRef | null)[] | ArchipelagoError> {
  const rootsAtOwner = async (volume: VolumeRecord) =>
    supports(cluster.registry.level, 'contentRoots')
      ? cluster.atNode(cluster.ownerOf(volume), 'roots', { id })
      : [await cluster.atNode(cluster.ownerOf(volume), 'root', { id })];
  return cluster
    .followOwner(() => cluster.find(`id:${id}`), rootsAtOwner)
    .catch((cause: unknown) => ArchipelagoError.from(cause, 'reading the map'));
}

async function wasWritten(cluster: ClusterAccess, record: VolumeRecord): Promise<boolean | undefined> {
  const restored = record.restoredState!;
  if (record.sizeBytes !== restored.sizeBytes) return true;
  const roots = await readRoots(cluster, record);
  return roots instanceof ArchipelagoError ? undefined : !roots.some((root) => samePage(root, restored.root));
}
