/**
 * Schedules select volumes by label, but operators restore by name. A name is **reused** if the schedule's newest
 * backup or snapshot of that name is of another volume than the one that has the name now, its **holder**.
 *
 * Invariant: a run prunes no backup of a reused name, and fails unless it covers the holder. A release ends both.
 */
import { ArchipelagoError, formatLabel, RELEASED_LABEL } from '../../base/index.ts';
import { isReplaced, type Registry, type Schedule, type VolumeRecord } from '../../registry/index.ts';
import { covers, quoteNames } from './selection.ts';

export interface NameHolder {
  readonly id: string;
  readonly name: string;
  readonly isCovered: boolean;
}

/** A backup or a snapshot, with the name that its volume had then. */
export interface NamedCopy {
  readonly volume: string;
  readonly volumeId: string;
}

export const releaseLabelOf = ({ scheduleId }: Schedule) => RELEASED_LABEL + scheduleId;

/** Returns the holders among these records that the schedule must check. */
export function holdersAmong(records: readonly VolumeRecord[], schedule: Schedule): NameHolder[] {
  const key = releaseLabelOf(schedule);
  const isInService = (record: VolumeRecord) => covers({ labels: {}, all: true }, record) && !isReplaced(record);
  return records
    .filter((record) => isInService(record) && record.labels[key] !== record.name)
    .map((record) => ({ id: String(record.id), name: record.name, isCovered: covers(schedule, record) }));
}

/** `copies` are the schedule's, oldest first. */
export function findReusedNames(copies: readonly NamedCopy[], holders: readonly NameHolder[]): NameHolder[] {
  const newestIds = new Map(copies.map(({ volume, volumeId }) => [volume, volumeId]));
  return holders.filter(({ id, name }) => (newestIds.get(name) ?? id) !== id);
}

/** Returns the reused names whose holder the schedule does not cover. */
export const findLostNames = (copies: readonly NamedCopy[], holders: readonly NameHolder[]): string[] =>
  findReusedNames(copies, holders).flatMap(({ name, isCovered }) => (isCovered ? [] : name));

/** The name of a scheduled snapshot starts with that of its volume, and its suffix has one `@`. */
export function copyOfSnapshot({ name, originId }: VolumeRecord): NamedCopy {
  return { volume: name.slice(0, name.lastIndexOf('@')), volumeId: String(originId) };
}

/** Like `findLostNames`, for the schedule's snapshots in any order. */
export function findLostSnapshotNames(registry: Registry, schedule: Schedule, snapshots: readonly VolumeRecord[]) {
  const copies = snapshots.toSorted((a, b) => a.id - b.id).map(copyOfSnapshot);
  const records = [...new Set(copies.map(({ volume }) => volume))].flatMap((name) => registry.byName(name) ?? []);
  return findLostNames(copies, holdersAmong(records, schedule));
}

export function lostNamesError(schedule: Schedule, names: readonly string[]): ArchipelagoError {
  const noun = schedule.target === null ? 'snapshots' : 'backups';
  const list = quoteNames(names.map((name) => ({ name })));
  const message = `the ${noun} of ${list} have stopped: a volume without the schedule's labels has that name now`;
  const argument = names.length === 1 && /^[\w.-]{1,64}$/.test(names[0]!) ? names[0] : 'VOLUME';
  const labels = Object.entries(schedule.labels).map((label) => formatLabel(...label));
  const hint =
    `if it needs none, run \`archipelago schedule release ${schedule.name} ${argument}\`; ` +
    `otherwise run \`archipelago volume label ${argument} ${labels.join(' ')}\``;
  return new ArchipelagoError('conflict', message, { hint });
}
