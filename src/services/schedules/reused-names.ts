/**
 * Schedules select volumes by label, but operators restore by name. A name is **reused** if the schedule's newest
 * backup or snapshot of that name is of another volume than the one that has the name now, its **holder**.
 * A name is **vacated** if it has no holder, and the volume of that newest copy has another name now.
 *
 * Invariant: a run prunes no backup of a reused name, and fails unless it covers the holder. A release ends both. A
 * vacated name keeps its newest copy, because nothing else would show that a later holder reuses it.
 */
import { ArchipelagoError, formatLabel, RELEASED_LABEL } from '../../base/index.ts';
import { isReplaced, type Registry, type Schedule, type VolumeRecord } from '../../registry/index.ts';
import { covers, quoteNames } from './selection.ts';

export interface NameHolder {
  readonly id: string;
  readonly name: string;
  readonly isCovered: boolean;
  readonly isReleased?: boolean;
}

/** A backup or a snapshot, with the name that its volume had then. */
export interface NamedCopy {
  readonly volume: string;
  readonly volumeId: string;
}

export const releaseLabelOf = ({ scheduleId }: Schedule) => RELEASED_LABEL + scheduleId;

/** Returns the volumes in service among these records. */
export function holdersAmong(records: readonly VolumeRecord[], schedule: Schedule): NameHolder[] {
  const key = releaseLabelOf(schedule);
  const isInService = (record: VolumeRecord) => covers({ labels: {}, all: true }, record) && !isReplaced(record);
  return records.filter(isInService).map((record) => ({
    id: String(record.id),
    name: record.name,
    isCovered: covers(schedule, record),
    isReleased: record.labels[key] === record.name,
  }));
}

/** `copies` are the schedule's, oldest first. */
export function findReusedNames(copies: readonly NamedCopy[], holders: readonly NameHolder[]): NameHolder[] {
  const newestIds = new Map(copies.map(({ volume, volumeId }) => [volume, volumeId]));
  return holders.filter(({ id, name, isReleased }) => !isReleased && (newestIds.get(name) ?? id) !== id);
}

/** Returns the newest copy of each vacated name. `copies` are the schedule's, oldest first. */
export function findVacatedCopies<Copy extends NamedCopy>(copies: readonly Copy[], holders: readonly NameHolder[]) {
  const names = new Set(holders.map(({ name }) => name));
  const ids = new Set(holders.map(({ id }) => id));
  const newest = new Map(copies.map((copy) => [copy.volume, copy]));
  return [...newest.values()].filter(({ volume, volumeId }) => !names.has(volume) && ids.has(volumeId));
}

/** Returns the reused names whose holder the schedule does not cover. */
export const findLostNames = (copies: readonly NamedCopy[], holders: readonly NameHolder[]): string[] =>
  findReusedNames(copies, holders).flatMap(({ name, isCovered }) => (isCovered ? [] : name));

/** The name of a scheduled snapshot starts with that of its volume, and its suffix has one `@`. */
function copyOfSnapshot({ name, originId }: VolumeRecord): NamedCopy {
  return { volume: name.slice(0, name.lastIndexOf('@')), volumeId: String(originId) };
}

/** Returns the lost names, and the snapshots that stay for their name. `snapshots` are the schedule's, in any order. */
export function checkSnapshotNames(registry: Registry, schedule: Schedule, snapshots: readonly VolumeRecord[]) {
  const copies = snapshots.toSorted((a, b) => a.id - b.id).map((each) => ({ ...copyOfSnapshot(each), id: each.id }));
  const named = [...new Set(copies.map(({ volume }) => volume))].flatMap((name) => registry.byName(name) ?? []);
  const origins = registry.byIds([...new Set(snapshots.flatMap(({ originId }) => originId ?? []))]);
  const holders = holdersAmong([...new Map([...named, ...origins].map((each) => [each.id, each])).values()], schedule);
  const lostNames = new Set(findLostNames(copies, holders));
  const spared = [...copies.filter(({ volume }) => lostNames.has(volume)), ...findVacatedCopies(copies, holders)];
  return { lostNames: [...lostNames], sparedIds: new Set(spared.map(({ id }) => id)) };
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
