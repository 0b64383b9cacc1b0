/**
 * Follows a volume through promotions and restores, each of which gives it a new identity.
 *
 * A **predecessor** is the volume whose backup a promotion or a restore has continued. Its later backups are
 * **diverged**: they may have writes that the successor never received.
 */
import type { Predecessor, VolumeSettings } from '../../api/volumes/descriptions.ts';
import { handleOf } from '../handles.ts';
import type { Header } from '../manifest.ts';

type Origins = Pick<VolumeSettings, 'restoredFrom' | 'predecessors'>;
export type LinkedBackup = Pick<Header, 'id' | 'clusterId' | 'volumeId' | 'snapshotId'> & {
  readonly settings?: Origins | undefined;
};

export const volumeHandleOf = ({ clusterId, volumeId }: LinkedBackup) => handleOf(clusterId, volumeId);

/** Returns the nearest first. */
export function predecessorsOf(settings: Origins | undefined): readonly Predecessor[] {
  return settings?.predecessors ?? (settings?.restoredFrom ? [{ ...settings.restoredFrom, snapshotId: null }] : []);
}

/** Returns the predecessor of each volume by its handle, also of those whose own backups have all expired. */
export function linkVolumes(backups: readonly LinkedBackup[]): Map<string, Predecessor> {
  const links = new Map<string, Predecessor>();
  for (const backup of backups) {
    let successor = volumeHandleOf(backup);
    for (const predecessor of predecessorsOf(backup.settings)) {
      links.set(successor, predecessor);
      successor = handleOf(predecessor.clusterId, predecessor.id);
    }
  }
  return links;
}

export const isBackupOf = ({ clusterId, volumeId }: LinkedBackup, predecessor: Predecessor) =>
  clusterId === predecessor.clusterId && volumeId === predecessor.id;

/** Returns the backups of a predecessor that its successor continues: none if the point of the switch is unknown. */
export function continuedBackups<Backup extends LinkedBackup>(
  predecessor: Predecessor,
  all: readonly Backup[],
): Backup[] {
  const own = all.filter((backup) => isBackupOf(backup, predecessor));
  const lastId = Number(predecessor.snapshotId ?? own.find(({ id }) => id === predecessor.backup)?.snapshotId);
  return own.filter(({ snapshotId }) => Number(snapshotId) <= lastId);
}

/** Returns the backups that follow every promotion of their volume. */
export function divergedBackups<Backup extends LinkedBackup>(backups: readonly Backup[]): Set<Backup> {
  const lastIds = new Map<string, number>();
  for (const { clusterId, id, snapshotId } of linkVolumes(backups).values()) {
    const handle = handleOf(clusterId, id);
    if (snapshotId !== null) lastIds.set(handle, Math.max(Number(snapshotId), lastIds.get(handle) ?? 0));
  }
  return new Set(backups.filter((each) => Number(each.snapshotId) > (lastIds.get(volumeHandleOf(each)) ?? Infinity)));
}
