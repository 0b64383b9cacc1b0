/** Keeps the base snapshots of a schedule's volumes in step with its target. */
import { BACKUP_BASE_LABEL, forEachBounded, type VolumeId } from '../../../base/index.ts';
import type { Survey } from '../../../cluster/backup-worker-methods.ts';
import type { Registry, VolumeRecord } from '../../../registry/index.ts';
import type { ScheduledRun } from '../run.ts';

const PARALLEL_PROPOSALS = 16;

/** Returns the snapshots that backups have taken of these volumes. */
export function backupSnapshotsOf(registry: Registry, volumes: readonly VolumeRecord[]): VolumeRecord[] {
  const ids = new Set<VolumeId | null>(volumes.map(({ id }) => id));
  return registry.byIds(registry.indexes.byTrait.ids('backup')).filter(({ originId }) => ids.has(originId));
}

/**
 * Releases the bases whose backups the target lacks, so that none counts as a last backup, and `BackupSweeper` removes
 * them. The bases of a target that was moved get its new key. `snapshots` must be older than the survey.
 *
 * Returns the key for all workers of the run, whose nodes may reach the target through different endpoints.
 */
export async function reconcileBases(run: ScheduledRun, snapshots: readonly VolumeRecord[], survey: Survey) {
  const { cluster, schedule } = run;
  const { location, id: targetId } = schedule.target!;
  const previous = schedule.last?.bases;
  const key = previous?.location === location && previous.targetId === targetId ? previous.key : survey.targetKey;
  const label = BACKUP_BASE_LABEL + key;
  const isUsed = [...cluster.registry.schedules.values()].some(
    ({ target }) => target?.location === previous?.location && target?.id === previous?.targetId,
  );
  const oldLabel = previous === undefined || isUsed ? label : BACKUP_BASE_LABEL + previous.key;
  const stored = new Set<string | undefined>(survey.backupIds);
  await forEachBounded(snapshots, PARALLEL_PROPOSALS, async ({ id, labels }) => {
    const backupId = [labels[label], labels[oldLabel]].find((each) => stored.has(each));
    if (backupId === labels[label] && (oldLabel === label || !(oldLabel in labels))) return;
    run.signal.throwIfAborted();
    await cluster
      .propose({ type: 'label', id, labels: { [oldLabel]: null, [label]: backupId ?? null } })
      .catch((error: unknown) => {
        if (cluster.registry.byId(id) !== null) throw error;
      });
  });
  return { location, targetId, key };
}
