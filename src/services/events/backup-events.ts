/** The event of a finished backup, which the registry records as a label of its snapshot. */
import { BACKUP_BASE_LABEL, BACKUP_PART_LABEL } from '../../base/index.ts';
import { isBackupSnapshot, type Registry, type VolumeRecord } from '../../registry/index.ts';
import type { Description } from './description.ts';

export function isBackupLabel(snapshot: VolumeRecord, key: string): boolean {
  return isBackupSnapshot(snapshot) || key.startsWith(BACKUP_BASE_LABEL) || key.startsWith(BACKUP_PART_LABEL);
}

/** Returns null for the other label changes of a backup, which are bookkeeping. */
export function describeBackup(
  registry: Pick<Registry, 'byId'>,
  snapshot: VolumeRecord,
  changedKeys: readonly string[],
): Description | null {
  const key = changedKeys.find((each) => each.startsWith(BACKUP_BASE_LABEL) && each in snapshot.labels);
  if (key === undefined) return null;
  const backup = snapshot.labels[key]!;
  const volumes = snapshot.originId === null ? [] : [registry.byId(snapshot.originId) ?? []].flat();
  const { name } = (isBackupSnapshot(snapshot) && volumes[0]) || snapshot;
  return {
    type: 'volume.backedUp',
    message: `Backup ${backup} of ${name} was finished`,
    volumes,
    details: { backup },
    isRoutine: true,
  };
}
