import { accountOf, containerOf } from '../codec.ts';
import { accountKey, containerKey, type ObjectKey, objectKey } from '../core/keys.ts';
import { type HistoryFields, isSameVersion, type NamedNumber, withoutTarget, withoutTwin } from '../core/moves.ts';
import { containerQuota, exceedsQuota, usageOf } from '../core/quotas.ts';
import type { AccountRecord, ContainerRecord, ObjectRecord, Quota } from '../core/records.ts';
import { numberOf } from '../core/versions.ts';
import { objectEntry, objectOf } from '../object-codec.ts';
import { withUnknownReaders } from '../sharing/readers.ts';
import { OldVersions } from './old-versions.ts';
import type { Step } from './step.ts';

/** The next move of a chain is charged. Otherwise moves could grow the index without limit at a full quota. */
export const MAX_FREE_MOVES = 250;

/** Links the source, which is directly below `marker`, to a newer version of its bucket with the same content. */
export function linkMove(step: Step, from: ObjectKey, version: number, marker: number, to: NamedNumber): void {
  const old = new OldVersions(step, from);
  // While versioning is suspended, the marker replaces a `null` version.
  const source = old.get(version);
  if (source === null) return;
  const freeMoves = (source.freeMoves ?? 0) + 1;
  const charge = freeMoves <= MAX_FREE_MOVES && ({ isUncharged: true } as const);
  old.update({ ...source, ...charge, movedTo: { ...to, marker } });
  old.update({ ...old.get(marker)!, ...charge, isMoved: true });
  changeTarget(step, from, to, { movedFrom: { name: from.name, version }, ...(charge && { freeMoves }) });
}

/** Returns a version of the bucket, current or old. */
export function findTarget(step: Step, bucket: ObjectKey, { name, version }: NamedNumber): ObjectRecord | null {
  const current = objectOf(step.get(objectKey({ ...bucket, name })));
  if (current !== null && numberOf(current) === version) return current;
  return new OldVersions(step, { ...bucket, name }).get(version);
}

function changeTarget(step: Step, bucket: ObjectKey, to: NamedNumber, fields: HistoryFields): void {
  updateVersion(step, { ...bucket, name: to.name }, { ...findTarget(step, bucket, to)!, ...fields });
}

function updateVersion(step: Step, key: ObjectKey, record: ObjectRecord): void {
  const current = objectOf(step.get(objectKey(key)));
  if (current !== null && numberOf(current) === numberOf(record)) step.put(objectEntry(objectKey(key), record));
  else new OldVersions(step, key).update(record);
}

/** Turns the deletion of a version back into the move to its twin. Returns false if the twin has another source. */
export function relinkTwin(step: Step, key: ObjectKey, source: ObjectRecord, marker: number): boolean {
  const { twin } = source;
  const own = { name: key.name, version: numberOf(source) };
  if (twin === undefined || !isSameVersion(findTarget(step, key, twin)?.movedFrom, own)) return false;
  new OldVersions(step, key).update(withoutTwin(source));
  linkMove(step, key, own.version, marker, twin);
  return true;
}

/** Closes the chain around a version that has left for good. If it was the last one, its source takes the charge. */
export function unlinkVersion(step: Step, key: ObjectKey, record: ObjectRecord): void {
  const { movedFrom, movedTo } = record;
  if (movedTo !== undefined) chargeMarker(new OldVersions(step, key), movedTo.marker);
  if (movedFrom === undefined) return;
  const own = { name: key.name, version: numberOf(record) };
  const sources = new OldVersions(step, { ...key, name: movedFrom.name });
  const source = findTarget(step, key, movedFrom);
  if (source !== null && isSameVersion(source.twin, own))
    updateVersion(step, { ...key, name: movedFrom.name }, withoutTwin(source));
  if (source?.movedTo === undefined || !isSameVersion(source.movedTo, own)) return;
  const { marker } = source.movedTo;
  if (movedTo !== undefined && isSameVersion(findTarget(step, key, movedTo)?.movedFrom, own)) {
    sources.update({ ...source, movedTo: { ...movedTo, marker } });
    changeTarget(step, key, movedTo, { movedFrom });
  } else {
    sources.update(withoutTarget(source));
    // The source has the last copy of the content, and is charged for it, so the trash must list it.
    const move = sources.get(marker);
    if (move !== null) sources.update(withUnknownReaders(asDeletion(move)));
  }
}

const asDeletion = ({ isMoved: _, ...marker }: ObjectRecord): ObjectRecord => withoutTarget(marker);

function chargeMarker(old: OldVersions, number: number): void {
  const marker = old.get(number);
  if (marker?.isUncharged) old.update(withoutTarget(marker));
}

/**
 * A source that becomes current again is a second file, and ends its chain. The deletion of its marker must succeed at
 * any quota, so the file may not fit. Its next move is charged then, or moves and deletions could multiply it.
 */
export function reviveSource(step: Step, { account, container }: ObjectKey, source: ObjectRecord): ObjectRecord {
  const exceeds = (record: AccountRecord | ContainerRecord, quota: Quota = {}) => {
    const before = usageOf(record);
    return exceedsQuota(quota, before, { bytes: before.bytes + source.size, objects: before.objects + 1 });
  };
  const [outer, inner] = [
    accountOf(step.get(accountKey(account)))!,
    containerOf(step.get(containerKey(account, container)))!,
  ];
  const isExcess = exceeds(outer, outer.quota) || exceeds(inner, containerQuota(inner));
  const { name, version } = source.twin ?? source.movedTo!;
  return { ...withoutTarget(source), twin: { name, version }, ...(isExcess && { freeMoves: MAX_FREE_MOVES }) };
}
