/**
 * The names and labels of the snapshots that backups use. Requests can change both, so they decide only which
 * snapshots are kept. The content of a backup never depends on them.
 */
import { MAX_VOLUME_NAME_BYTES } from '../../base/index.ts';
import type { VolumeRecord } from '../records.ts';

/** Marks the snapshot of a running backup. The value is `NODE/LIVENESS_EPOCH`. */
export const BACKUP_SESSION_LABEL = 'archipelago/backup-session';
/** Followed by the key of a target, this label marks a base. The value is the id of its backup. */
export const BACKUP_BASE_LABEL = 'archipelago/backup-base.';
/** Likewise marks a snapshot that site backups store. It does not count as a backup of its volume. */
export const BACKUP_PART_LABEL = 'archipelago/backup-part.';
/** With the value `true`, marks a snapshot whose protection comes from `gc adopt` and not from an operator. */
export const RECOVERED_LABEL = 'archipelago/recovered';

const NAME = /@archipelago-backup-[0-9a-f]{16}$/;

/** Returns true for a snapshot that a backup has taken. It uses the name, because labels are set only later. */
export function isBackupSnapshot({ kind, name }: Pick<VolumeRecord, 'kind' | 'name'>): boolean {
  return kind === 'snapshot' && NAME.test(name);
}

export function isBackupBase({ labels }: VolumeRecord): boolean {
  return Object.keys(labels).some((key) => key.startsWith(BACKUP_BASE_LABEL));
}

/** Truncates the volume's name at a character boundary if the result would be too long. */
export function backupSnapshotName(volume: string, backupId: string): string {
  const suffix = `@archipelago-backup-${backupId}`;
  const { read } = new TextEncoder().encodeInto(volume, new Uint8Array(MAX_VOLUME_NAME_BYTES - suffix.length));
  return volume.slice(0, read) + suffix;
}
