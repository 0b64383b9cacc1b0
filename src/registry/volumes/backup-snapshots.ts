/**
 * The names and labels of the snapshots that backups use. Requests can change both, so they decide only which
 * snapshots are kept. The content of a backup never depends on them.
 */
import { BACKUP_BASE_LABEL, temporaryKindOf } from '../../base/index.ts';
import type { VolumeRecord } from '../records.ts';

export function isBackupSnapshot(record: Pick<VolumeRecord, 'kind' | 'name'>): boolean {
  return temporaryKindOf(record) === 'backup';
}

export function isBackupBase({ labels }: VolumeRecord): boolean {
  return Object.keys(labels).some((key) => key.startsWith(BACKUP_BASE_LABEL));
}
