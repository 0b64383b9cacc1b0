/** The steps of a backup schedule. Each manifest names its schedule and run, so the target records what is done. */
import type { BackupView } from '../../api/backup-views.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ScheduleRun } from '../../registry/index.ts';
import type { Retention } from '../../registry/schedule-records.ts';
import type { TargetReference } from '../backups/methods.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { keptRuns } from './retention.ts';
import type { ScheduledRun } from './run.ts';
import { groupsOf, volumesOf } from './selection.ts';

type ScheduledBackup = Pick<BackupView, 'id' | 'volumeId' | 'schedule'>;

export async function runBackups(
  run: ScheduledRun,
  target: TargetReference,
  processes: BackupProcesses,
): Promise<void> {
  const { signal } = run;
  const schedule = { id: run.id.scheduleId, name: run.schedule.name, run: run.id.startedAt };
  const list = async () => (await processes.run('list', { target }, { signal })).backups;
  const finished = (await run.retry(list)).filter((backup) => isOfRun(backup, run.id));
  const finishedIds = new Set(finished.map(({ volumeId }) => volumeId));
  await run.forEachGroup(groupsOf(volumesOf(run.cluster.registry, run.schedule), undefined), async ([volume]) => {
    const { id } = volume!;
    if (!finishedIds.has(String(id)))
      await processes.run('create', { target, volume: `id:${id}`, schedule }, { signal });
  });
  await run.retry(async () => {
    const backups = await list();
    const ids = await run.expired((retention) => expiredBackups(backups, run.id, retention));
    if (ids.length === 0) return;
    const { removed, warnings } = await processes.run('remove', { target, ids, skipsInUse: true }, { signal });
    run.outcome.pruned += removed.length;
    // The target would fill up unnoticed.
    for (const warning of warnings) run.recordFailure(null, new ArchipelagoError('corrupt', warning));
  });
}

/**
 * Returns the ids of the backups that a run may prune, given all of them, oldest first. A volume keeps the first backup
 * of each run that is kept: a deposed leader may have added a second. It keeps all unless this run has one.
 */
export function expiredBackups(backups: readonly ScheduledBackup[], run: ScheduleRun, retention: Retention): string[] {
  const own = backups.filter(({ schedule }) => schedule?.id === run.scheduleId && schedule.run <= run.startedAt);
  return [...Map.groupBy(own, ({ volumeId }) => volumeId).values()].flatMap((ofVolume) => {
    const byRun = Map.groupBy(ofVolume, ({ schedule }) => schedule!.run);
    if (!byRun.has(run.startedAt)) return [];
    const kept = keptRuns(byRun.keys(), retention);
    return [...byRun].flatMap(([startedAt, ofRun]) => ofRun.slice(kept.has(startedAt) ? 1 : 0)).map(({ id }) => id);
  });
}

function isOfRun({ schedule }: ScheduledBackup, { scheduleId, startedAt }: ScheduleRun): boolean {
  return schedule?.id === scheduleId && schedule.run === startedAt;
}
