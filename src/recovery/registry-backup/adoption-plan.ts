/**
 * Classifies the volumes that earlier incarnations of the cluster left in the store, using their registry backups and
 * the logs that appear in none of them.
 *
 * GC never deletes data that the registry backup refers to, so every volume in the newest backup is complete. A volume
 * that is in this registry but not in that backup was removed before the cluster was lost, and may be partly deleted.
 */
import type { VolumeId } from '../../base/index.ts';
import {
  incarnationOf,
  isMoveSnapshot,
  logOf,
  type Registry,
  type VolumeRecord,
  wasOpenedSinceRecovery,
} from '../../registry/index.ts';
import { takesNewer } from '../fates/merge.ts';

export interface AdoptionPlan {
  /** The records in the backups, ordered by id. Those already registered may have another name or size. */
  readonly backedUp: readonly VolumeRecord[];
  /** Reverts that only an earlier backup has: a later incarnation continued with the log from before the revert. */
  readonly missedReverts: readonly VolumeRecord[];
  /** Volumes in this registry that were removed later. Whether they are kept depends on how much data is left. */
  readonly doubtful: readonly VolumeRecord[];
  /** Ids of logs created after the last backup, which have no record. */
  readonly unknown: readonly VolumeId[];
}

/**
 * `backups` are the backups of earlier incarnations, newest first. `logs` lists all logs in the store. `outdated` maps
 * an incarnation to the state it was recovered from, if the store has a newer backup from before that recovery.
 */
export function planAdoption(
  here: Registry,
  backups: readonly Registry[],
  logs: readonly VolumeId[],
  outdated: ReadonlyMap<number, Registry> = new Map(),
): AdoptionPlan {
  const counting = relevantBackups(backups);
  const { backedUp, missed } = mergeBackups(counting, outdated);
  // A backup that has completed adoption covers all earlier volumes. Otherwise only a backup of the volume's own
  // incarnation does.
  const wasKnown = (id: VolumeId) =>
    counting.some((backup) => {
      const isLater = backup.incarnation > incarnationOf(id);
      return isLater ? hasAdopted(backup) : backup.incarnation === incarnationOf(id) && id < backup.nextVolumeId;
    });
  // An interrupted adoption may have turned the log of a reverted volume into a volume.
  const backedUpLogs = new Set([...backedUp.values(), ...missed.values()].map(logOf));
  const isOlder = (id: VolumeId) => incarnationOf(id) < here.incarnation && !backedUp.has(id) && !backedUpLogs.has(id);
  // The log that a volume had before a revert is not unknown either.
  const used = new Set([...here.records()].flatMap((record) => [record.id, logOf(record)]));
  // An unfinished import is adopted too, because it may have finished since. Once registered, it has a newer record.
  const isCurrent = ({ id, importer }: VolumeRecord) => importer === null || here.recordById(id) === null;
  return {
    backedUp: [...backedUp.values()].filter(isCurrent).sort((a, b) => a.id - b.id),
    missedReverts: [...missed.values()],
    doubtful: [...here.volumes(), ...here.trashed.records()].filter(({ id }) => isOlder(id) && wasKnown(id)),
    unknown: logs.filter((id) => isOlder(id) && !wasKnown(id) && !used.has(id)).sort((a, b) => a - b),
  };
}

/** Returns each volume's record from the newest backup, unless that backup only repeats an outdated state. */
function mergeBackups(backups: readonly Registry[], outdated: ReadonlyMap<number, Registry>) {
  const backedUp = new Map<VolumeId, VolumeRecord>();
  const missed = new Map<VolumeId, VolumeRecord>();
  for (const backup of backups.toReversed()) {
    const base = outdated.get(backup.incarnation);
    for (const record of backup.records()) {
      const [earlier, before] = [backedUp.get(record.id), base?.recordById(record.id) ?? undefined];
      if (isUntouched(record, before) || isMoveSnapshot(record.name)) continue;
      if (earlier !== undefined && logOf(earlier) > logOf(record)) missed.set(record.id, earlier);
      backedUp.set(
        record.id,
        earlier === undefined || before === undefined ? record : withChanges(record, before, earlier),
      );
    }
  }
  return { backedUp, missed };
}

/** Returns the record with any rename or growth that `newer` has relative to `base`. */
function withChanges(record: VolumeRecord, base: VolumeRecord, newer: VolumeRecord): VolumeRecord {
  const states = { base, newer, current: record };
  const hasGrown =
    logOf(newer) === logOf(record) &&
    takesNewer(states, ({ sizeBytes }) => sizeBytes) &&
    newer.sizeBytes > record.sizeBytes;
  // The name also says whether the record is in the trash.
  const { name, trashed } = takesNewer(states, (each) => each.name) && !newer.trashed ? newer : record;
  const { trashed: _, ...kept } = record;
  return {
    ...kept,
    name,
    ...(trashed && { trashed }),
    sizeBytes: hasGrown ? newer.sizeBytes : record.sizeBytes,
  };
}

/** Returns true if a record is unchanged from the state that its incarnation started from. */
function isUntouched(record: VolumeRecord, before: VolumeRecord | undefined): boolean {
  if (!before || wasOpenedSinceRecovery(record)) return false;
  return before.name === record.name && before.sizeBytes === record.sizeBytes && logOf(before) === logOf(record);
}

/** Drops backups older than one that has completed adoption: they may refer to data that GC has deleted since. */
function relevantBackups(backups: readonly Registry[]): readonly Registry[] {
  const last = backups.findIndex(hasAdopted);
  return last === -1 ? backups : backups.slice(0, last + 1);
}

function hasAdopted(backup: Registry): boolean {
  return !backup.awaitsAdoption;
}
