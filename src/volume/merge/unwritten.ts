/**
 * `standby cleanup` and `backup restore --replace-older` compare map roots to find out whether a volume was written
 * since its last backup, its restore or its drill. A merge changes the root too, so it waits for the next write.
 */
import { BACKUP_BASE_LABEL, BACKUP_SESSION_LABEL, DRILL_LABEL } from '../../base/index.ts';
import { type PagedTree, samePage } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { VolumeRecords } from './base-users.ts';

const isOfBackup = ({ labels }: VolumeRecord) =>
  Object.keys(labels).some((key) => key === BACKUP_SESSION_LABEL || key.startsWith(BACKUP_BASE_LABEL));

/** Returns the volume or its backup's snapshot, whichever has recorded the current root, or null after a write. */
export function findUnwrittenSince(records: VolumeRecords, volume: VolumeRecord, { tree }: PagedTree) {
  if (tree.hasDirty) return null;
  const root = tree.cleanRoot;
  if (volume.restoredState && samePage(volume.restoredState.root, root)) return volume;
  if (DRILL_LABEL in volume.labels && !volume.reverted && samePage(volume.root, root)) return volume;
  const isLastBackup = (other: VolumeRecord) =>
    other.kind === 'snapshot' && other.originId === volume.id && samePage(other.root, root) && isOfBackup(other);
  return records.values().find(isLastBackup) ?? null;
}
