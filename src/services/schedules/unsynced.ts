/** Reports the snapshots that a run has taken without the sync of a mount. They count, but the run is no success. */
import { ArchipelagoError, BACKUP_BASE_LABEL, syncFailureOf } from '../../base/index.ts';
import { isBackupSnapshot, snapshotOfRun, type VolumeRecord } from '../../registry/index.ts';
import { findUnsynced } from '../volumes/unsynced.ts';
import type { ScheduledRun } from './run.ts';
import { volumesOf } from './selection.ts';

export function reportUnsynced(run: ScheduledRun): void {
  const { registry } = run.cluster;
  const unsynced = findUnsynced(registry).filter(({ snapshot }) => isOfRun(snapshot, run));
  if (unsynced.length === 0) return;
  const selected = new Set(volumesOf(registry, run.schedule).map(({ id }) => id));
  for (const { volume, snapshot } of unsynced) {
    const { reason, description } = syncFailureOf(snapshot)!;
    // A schedule must keep succeeding through an upgrade. The health check reports these.
    if (reason === 'unsupported' || !selected.has(volume.id)) continue;
    // With this code the run is not repeated: a repeat would skip the volume, which has its backup.
    const error = new ArchipelagoError('conflict', `its snapshot may lack recent files: ${description}`, {
      hint: 'check `archipelago volume mapped` on that host, and run the schedule again',
    });
    run.recordFailure(volume.name, error);
  }
}

/** A backup's snapshot stays as the base of the next one, and has the key of its target in a label. */
function isOfRun(snapshot: VolumeRecord, { id, schedule, outcome }: ScheduledRun): boolean {
  if (schedule.target === null) return snapshotOfRun([snapshot], id) !== undefined;
  return isBackupSnapshot(snapshot) && `${BACKUP_BASE_LABEL}${outcome.bases?.key}` in snapshot.labels;
}
