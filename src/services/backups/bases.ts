/** Finds the snapshots against which a backup can be incremental. Labels name their manifests. */
import type { SnapshotIdentity } from '../../api/backups/sessions.ts';
import { BACKUP_ID } from '../../api/backups/views.ts';
import { BACKUP_BASE_LABEL, BACKUP_PART_LABEL } from '../../base/index.ts';
import { visitInSlices } from '../../cluster/slices.ts';
import { doubtOf, type Registry, type VolumeRecord } from '../../registry/index.ts';

const MAX_BASES = 4;

export interface Base {
  readonly backup: string;
  readonly record: VolumeRecord;
  /** Identifies the data of a replica, whose manifest names a snapshot of another cluster. */
  readonly content?: string;
}

/** Returns the snapshots of the same volume, the newest first. */
export function siblingsOf(registry: Registry, { id, originId }: VolumeRecord): VolumeRecord[] {
  return registry.byIds(originId === null ? [id] : registry.indexes.byOrigin.ids(originId)).sort((a, b) => b.id - a.id);
}

/** Until its first backup, the volume of a promoted standby continues from the backup that its replica has. */
export function findBases(registry: Registry, snapshot: VolumeRecord, targetKey: string): Base[] {
  const own = labelled(siblingsOf(registry, snapshot), [BACKUP_BASE_LABEL + targetKey]);
  const [origin] = own.length > 0 ? [] : registry.byIds(snapshot.ancestorIds?.slice(0, 1) ?? []);
  // An operator may have cloned a partial replica, which lacks data of its backup.
  if (origin?.replica === undefined || origin.replica.copied !== undefined || doubtOf(origin) !== null) return own;
  return [{ record: origin, backup: origin.replica.backup, content: origin.replica.content }];
}

/** Returns the backed-up snapshots that share blocks with this one: of its volume, its ancestors, or other clones. */
export async function findRelatives(registry: Registry, snapshot: VolumeRecord, targetKey: string): Promise<Base[]> {
  const keys = [BACKUP_PART_LABEL + targetKey, BACKUP_BASE_LABEL + targetKey];
  const { id, image, blockSizeBytes, ancestorIds = [] } = snapshot;
  const siblings = siblingsOf(registry, snapshot).sort((a, b) => Math.abs(a.id - id) - Math.abs(b.id - id));
  const near = labelled([...siblings, ...registry.byIds(ancestorIds)], keys);
  if (near.length > 0 || (image === undefined && ancestorIds.length === 0)) return near;
  const distant: { record: VolumeRecord; distance: number }[] = [];
  await visitInSlices(registry.sortedRecords(), (record) => {
    if (record.blockSizeBytes !== blockSizeBytes || record.image !== image) return;
    if (!keys.some((key) => key in record.labels)) return;
    const common = ancestorIds.findIndex((each) => each === record.originId || record.ancestorIds?.includes(each));
    if (common >= 0 || image !== undefined)
      distant.push({ record, distance: common >= 0 ? common : ancestorIds.length });
  });
  distant.sort((a, b) => a.distance - b.distance || (b.record.originId ?? 0) - (a.record.originId ?? 0));
  return labelled(
    distant.map(({ record }) => record),
    keys,
  );
}

function labelled(records: readonly VolumeRecord[], keys: readonly string[]): Base[] {
  return records
    .filter((record) => record.kind === 'snapshot' && doubtOf(record) === null)
    .flatMap((record) => keys.map((key) => ({ record, backup: record.labels[key] ?? '' })))
    .filter(({ backup }) => BACKUP_ID.test(backup))
    .slice(0, MAX_BASES);
}

export function identityOf({ id, root, createdAt }: VolumeRecord): SnapshotIdentity {
  return { id: String(id), root: root && `${root.generation}/${root.sequence}/${root.checksum}`, createdAt };
}
