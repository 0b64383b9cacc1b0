/** Decides which backups of volumes a run removes. */
import type { BackupView } from '../../../api/backups/views.ts';
import { completeGroups, hasGoodData } from '../../../backup/groups.ts';
import { handleOf } from '../../../backup/handles.ts';
import {
  continuedBackups,
  type LinkedBackup,
  linkVolumes,
  volumeHandleOf,
} from '../../../backup/history/succession.ts';
import { DAY_MS } from '../../../base/index.ts';
import type { Retention, Schedule } from '../../../registry/index.ts';
import { applyRetention } from '../retention.ts';
import { findReusedNames, findVacatedCopies, type NameHolder } from '../reused-names.ts';

export type ScheduledBackup = LinkedBackup &
  Pick<BackupView, 'volume' | 'snapshotAt' | 'schedule' | 'group' | 'sourceDamage' | 'syncFailure'>;

/** The state of the cluster just before a removal. */
export interface RetentionFacts {
  readonly schedule: Retention &
    Pick<Schedule, 'scheduleId' | 'createdAt' | 'keepRemovedDays' | 'paused' | 'pruningSuspended'>;
  /** The start of the current run. */
  readonly startedAt: string;
  readonly clusterId: string;
  /** The clusters that this one was restored from, and that the operator has declared lost. */
  readonly adoptedClusterIds: readonly string[];
  /** All volumes, including those in the trash. */
  readonly volumeIds: readonly string[];
  /** The volumes of this cluster from which those were restored. */
  readonly sourceIds: readonly string[];
  /** The volumes among `volumeIds` that a promotion or a restore has replaced. */
  readonly replacedIds: readonly string[];
  /** The volumes that the schedule covers. */
  readonly coveredIds: readonly string[];
  /** Those of them that are captured apart from the rest of their guest. They keep all their backups. */
  readonly splitIds?: readonly string[];
  readonly nameHolders: readonly NameHolder[];
  readonly wallMs: number;
}

export interface TargetState {
  /** Oldest first. */
  readonly backups: readonly ScheduledBackup[];
  readonly damagedIds: ReadonlySet<string>;
  /** Otherwise a covered volume, too, keeps all backups unless the current run has made one. */
  readonly isFull: boolean;
  /** The age of each manifest by the clock of the target. Only `keepRemovedDays` needs it. */
  readonly agesMs: ReadonlyMap<string, number>;
}

const runOf = ({ schedule }: ScheduledBackup) => schedule!.run;

/**
 * Returns the ids of the expired backups. A volume keeps one backup of each run that the retention keeps, and also its
 * newest intact backup, and the newest one whose whole group is intact. Backups of damaged data displace neither,
 * nor do those without the sync of a mount.
 * A reused name keeps all its backups until its holder has a good one. A vacated name keeps its newest one, and its
 * newest good one, for `keepRemovedDays`.
 */
export function expiredBackups({ backups, damagedIds, isFull, agesMs }: TargetState, facts: RetentionFacts): string[] {
  const { schedule, startedAt, wallMs } = facts;
  const runs = [...Map.groupBy(ownHistory(backups, facts), runOf)];
  const end = runs.findIndex(([start]) => start === startedAt);
  const own = (end < 0 ? runs : runs.slice(0, end + 1)).flatMap(([, ofRun]) => ofRun);
  const isIntact = ({ id }: ScheduledBackup) => !damagedIds.has(id);
  const whole = new Set(completeGroups(own.filter(isIntact)).flat());
  const isWhole = (backup: ScheduledBackup) => whole.has(backup);
  const good = new Set(own.filter(isIntact).filter(hasGoodData));
  const wholeAndGood = new Set(completeGroups([...good]).flat());
  const synced = new Set([...good].filter(({ syncFailure }) => syncFailure === undefined));
  const wholeAndSynced = new Set(completeGroups([...synced]).flat());
  // A repeated group, or the worker of a previous leader, adds a second backup to a run.
  const bestOf = (some: ScheduledBackup[]) => some.findLast(isWhole) ?? some.findLast(isIntact) ?? some.at(-1);
  // Until a restored volume has a backup of its own, those of its source are its last ones.
  const needed = new Set([...facts.volumeIds, ...facts.sourceIds]);
  const isNeeded = ({ clusterId, volumeId }: ScheduledBackup) => clusterId === facts.clusterId && needed.has(volumeId);
  const covered = new Set(facts.coveredIds);
  const split = new Set(facts.splitIds);
  // Either clock may be wrong.
  const isOutdated = (backup: ScheduledBackup) =>
    Math.min(wallMs - dateMsOf(backup, own, wallMs), agesMs.get(backup.id) ?? 0) / DAY_MS >
    (schedule.keepRemovedDays ?? Infinity);
  const expired = historiesOf(own, backups, facts).flatMap(({ volumeId, history, switchIds }) => {
    if (!history.some(isNeeded) && history.every(isOutdated)) return history;
    if (split.has(volumeId)) return [];
    const byRun = Map.groupBy(history, runOf);
    if (!byRun.has(startedAt) && !(isFull && covered.has(volumeId))) return [];
    // Damaged backups may lack different ranges.
    if (!history.some(isIntact)) return [];
    const kept = new Set([history.findLast(isIntact), history.findLast(isWhole)]);
    for (const kind of [good, wholeAndGood, synced, wholeAndSynced])
      kept.add(history.findLast((backup) => kind.has(backup)));
    for (const run of applyRetention([...byRun.keys()], schedule)) kept.add(bestOf(byRun.get(run)!));
    // Without this backup, the earlier ones of its volume could not be told from diverged ones.
    for (const last of history.filter(({ id }) => switchIds.has(id)))
      if (history.some((each) => kept.has(each) && volumeHandleOf(each) === volumeHandleOf(last))) kept.add(last);
    return history.filter((backup) => !kept.has(backup));
  });
  const local = own.filter(({ clusterId }) => clusterId === facts.clusterId);
  const kinds = [local, local.filter((backup) => good.has(backup))];
  const reused = kinds.flatMap((copies) => findReusedNames(copies, facts.nameHolders));
  const vacated = kinds.flatMap((copies) => findVacatedCopies(copies, facts.nameHolders));
  const spared = new Set(vacated.filter((backup) => !isOutdated(backup)));
  const sparedNames = new Set(reused.map(({ name }) => name));
  return expired.filter((backup) => !sparedNames.has(backup.volume) && !spared.has(backup)).map(({ id }) => id);
}

/** A backup that is dated in the future counts as of the next one that is not. */
function dateMsOf(backup: ScheduledBackup, all: readonly ScheduledBackup[], wallMs: number): number {
  const isPast = ({ snapshotAt }: ScheduledBackup) => Date.parse(snapshotAt) <= wallMs;
  return Date.parse((isPast(backup) ? backup : (all.slice(all.indexOf(backup)).find(isPast) ?? backup)).snapshotAt);
}

/**
 * Returns the schedule's manifests from adopted clusters, then from this one. A restore sets `createdAt`, so a cluster
 * with a later run still exists in spite of its adoption, and applies its own retention.
 */
export function ownHistory<Backup extends ScheduledBackup>(all: readonly Backup[], facts: RetentionFacts): Backup[] {
  const scheduled = all.filter(({ schedule }) => schedule?.id === facts.schedule.scheduleId);
  const isOwn = ({ clusterId }: Backup) => clusterId === facts.clusterId;
  if (!scheduled.some(isOwn)) return [];
  const active = new Set(scheduled.flatMap((each) => (runOf(each) < facts.schedule.createdAt ? [] : each.clusterId)));
  const lost = facts.adoptedClusterIds.filter((id) => !active.has(id));
  return [...scheduled.filter((each) => !isOwn(each) && lost.includes(each.clusterId)), ...scheduled.filter(isOwn)];
}

/**
 * Returns the history of each volume of this cluster, oldest first: the backups among `own` of its predecessors, and
 * its own. Volume ids repeat in other clusters, whose backups count only as the past of a successor.
 */
function historiesOf(own: readonly ScheduledBackup[], all: readonly ScheduledBackup[], facts: RetentionFacts) {
  const unclaimed = Map.groupBy(own, volumeHandleOf);
  const byVolume = Map.groupBy(all, volumeHandleOf);
  const links = linkVolumes(all);
  const ownClusterIds = new Set(own.map(({ clusterId }) => clusterId));
  const retired = new Set(facts.replacedIds).difference(new Set(facts.coveredIds));
  const inUse = new Set(facts.volumeIds).difference(retired);
  const places = new Map(own.map((backup, place) => [runOf(backup), place]));
  // Only dates compare the runs of two clusters.
  const precedes = (a: ScheduledBackup, b: ScheduledBackup) =>
    a.clusterId === b.clusterId ? places.get(runOf(a))! < places.get(runOf(b))! : runOf(a) < runOf(b);
  const claim = (handle: string, test: (backup: ScheduledBackup) => boolean) => {
    const { claimed = [], rest = [] } = Object.groupBy(unclaimed.get(handle) ?? [], (each) =>
      test(each) ? 'claimed' : 'rest',
    );
    unclaimed.set(handle, rest);
    return claimed;
  };
  // The newest first, so that a successor precedes its predecessors.
  return own.toReversed().flatMap(({ clusterId, volumeId }) => {
    let successor = { clusterId, handle: handleOf(clusterId, volumeId) };
    let history = clusterId === facts.clusterId ? claim(successor.handle, () => true) : [];
    if (history.length === 0) return [];
    const switchIds = new Set<string>();
    for (const visited = new Set<string>(); !visited.has(successor.handle); ) {
      visited.add(successor.handle);
      const source = links.get(successor.handle);
      if (source === undefined || (source.clusterId === facts.clusterId && inUse.has(source.id))) break;
      const handle = handleOf(source.clusterId, source.id);
      // An operator's restore rejects the later backups of its source. A switch of sites only lacks them.
      const isSwitch = source.snapshotId !== null || !ownClusterIds.has(successor.clusterId);
      const continued = new Set(isSwitch ? continuedBackups(source, byVolume.get(handle) ?? []) : []);
      if (isSwitch && source.snapshotId === null) switchIds.add(source.backup);
      // The source may have had further backups after the restore.
      history = [
        ...claim(handle, (each) => (isSwitch ? continued.has(each) : precedes(each, history[0]!))),
        ...history,
      ];
      successor = { clusterId: source.clusterId, handle };
    }
    return { volumeId, history, switchIds };
  });
}
