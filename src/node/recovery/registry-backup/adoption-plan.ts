/**
 * What is to become of everything that an earlier incarnation of the cluster has left in the store: told by the copies
 * of its registry, and by the logs of volumes that none of them knows.
 *
 * Collection never removes what the copy still speaks of. So what the newest copy has is whole; what this registry has
 * and the copy does not was removed before the cluster was lost, and may be gone in part.
 */
import type { VolumeId } from '../../../base/index.ts';
import {
  incarnationOf,
  logOf,
  type Registry,
  type VolumeRecord,
  wasOpenedSinceRecovery,
} from '../../../registry/index.ts';

export interface AdoptionPlan {
  /** As the copies have them, by id. Those that are known here may have another name or size. */
  readonly copied: readonly VolumeRecord[];
  /** Reverts that only an earlier copy has: a later incarnation has gone on with the log from before. */
  readonly missedReverts: readonly VolumeRecord[];
  /** Known here, and removed later: whether they come back depends on what is left of them. */
  readonly doubtful: readonly VolumeRecord[];
  /** Made after the last copy: only their logs tell of them. */
  readonly unknown: readonly VolumeId[];
}

/**
 * `copies` are of earlier incarnations, the last one first. `logs` are all that the store has. `outdated` has, by
 * incarnation, the state that it was recovered from, where the store has a newer one of the time before.
 */
export function planAdoption(
  here: Registry,
  copies: readonly Registry[],
  logs: readonly VolumeId[],
  outdated: ReadonlyMap<number, Registry> = new Map(),
): AdoptionPlan {
  const counting = relevant(copies);
  const { copied, missed } = merged(counting, outdated);
  // One that has adopted all before it knows of each earlier volume; else only the copy of the volume's own incarnation
  // can tell.
  const wasKnown = (id: VolumeId) =>
    counting.some((copy) => {
      const isLater = copy.incarnation > incarnationOf(id);
      return isLater ? hasAdopted(copy) : copy.incarnation === incarnationOf(id) && id < copy.nextVolumeId;
    });
  // An interrupted adoption may have made a volume of the log of a reverted one.
  const copiedLogs = new Set([...copied.values(), ...missed.values()].map(logOf));
  const isOlder = (id: VolumeId) => incarnationOf(id) < here.incarnation && !copied.has(id) && !copiedLogs.has(id);
  // Also what a volume was before it reverted to a snapshot is no unknown one.
  const used = new Set([...here.records()].flatMap((record) => [record.id, logOf(record)]));
  return {
    copied: [...copied.values()].filter(({ importer }) => importer === null).sort((a, b) => a.id - b.id),
    missedReverts: [...missed.values()],
    doubtful: [...here.volumes()].filter(({ id }) => isOlder(id) && wasKnown(id)),
    unknown: logs.filter((id) => isOlder(id) && !wasKnown(id) && !used.has(id)).sort((a, b) => a - b),
  };
}

/** Each volume as the last copy has it, except where that copy only repeats an outdated state. */
function merged(copies: readonly Registry[], outdated: ReadonlyMap<number, Registry>) {
  const copied = new Map<VolumeId, VolumeRecord>();
  const missed = new Map<VolumeId, VolumeRecord>();
  for (const copy of copies.toReversed()) {
    const base = outdated.get(copy.incarnation);
    for (const record of copy.records()) {
      const [earlier, before] = [copied.get(record.id), base?.byId(record.id) ?? undefined];
      if (isUntouched(record, before)) continue;
      if (earlier !== undefined && logOf(earlier) > logOf(record)) missed.set(record.id, earlier);
      copied.set(
        record.id,
        earlier === undefined || before === undefined ? record : withChanges(record, before, earlier),
      );
    }
  }
  return { copied, missed };
}

/** With the name and the larger size that `newer` has beyond `base`. */
function withChanges(record: VolumeRecord, base: VolumeRecord, newer: VolumeRecord): VolumeRecord {
  const hasGrown =
    logOf(newer) === logOf(record) && record.sizeBytes === base.sizeBytes && newer.sizeBytes > record.sizeBytes;
  return {
    ...record,
    name: record.name === base.name ? newer.name : record.name,
    sizeBytes: hasGrown ? newer.sizeBytes : record.sizeBytes,
  };
}

/** Whether a record only repeats the state that its incarnation started from. */
function isUntouched(record: VolumeRecord, before: VolumeRecord | undefined): boolean {
  if (!before || wasOpenedSinceRecovery(record)) return false;
  return before.name === record.name && before.sizeBytes === record.sizeBytes && logOf(before) === logOf(record);
}

/** What is older than one that has adopted everything speaks of data that was collected since. */
function relevant(copies: readonly Registry[]): readonly Registry[] {
  const last = copies.findIndex(hasAdopted);
  return last === -1 ? copies : copies.slice(0, last + 1);
}

function hasAdopted(copy: Registry): boolean {
  return copy.collection().suspended !== true;
}
