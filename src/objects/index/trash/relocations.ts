/** The steps that give the content of an old version another place without a second charge. */
import { hash } from 'node:crypto';
import type { Attempt, Refused, Request } from '../../calls.ts';
import { accountEntry } from '../../codec.ts';
import { mergeAttributes } from '../../core/attributes.ts';
import { accountKey, type ObjectKey, objectKey } from '../../core/keys.ts';
import { isManifest } from '../../core/manifests.ts';
import { withoutHistory } from '../../core/moves.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { nextNumber, numberOf } from '../../core/versions.ts';
import { objectEntry } from '../../object-codec.ts';
import type { FolderRename } from '../../trash/calls.ts';
import { historyKey, versionKey } from '../../version-codec.ts';
import { linkMove } from '../move-links.ts';
import type { ObjectService } from '../object-service.ts';
import { OldVersions } from '../old-versions.ts';
import { enforceAccountQuota, enforceContainerQuota } from '../quotas.ts';
import { partOf } from '../receipts.ts';
import { bury, readAccount, replaceObject } from '../replace-object.ts';
import type { Step } from '../step.ts';
import { isDeletion } from './scans.ts';

/** Returns the content of an old version as a new one of the same file. `cause` must be unique for the version. */
export function successorOf(record: ObjectRecord, cause: number): ObjectRecord {
  const { attributes, pausedDeleteAt: _, ...content } = withoutHistory(record);
  return {
    ...content,
    ...mergeAttributes(undefined, attributes?.tags && { tags: attributes.tags }),
    upload: hash('md5', `${record.upload}/${cause}`, 'base64url'),
    firstUpload: record.firstUpload ?? record.upload,
    deleteAt: null,
  };
}

/**
 * Moves deleted files to the new name of their folder. Each deletion becomes a move, whose target is deleted with the
 * times, the id and the readers of the original. A file stays if its new name has an object, because versions can only
 * be added at the newest end.
 */
export async function moveDeletions(
  service: ObjectService,
  { targets, from, to, ...bucket }: Request<'moveDeletions'>,
  attempt: Attempt | null,
): Promise<null> {
  const moves = targets.map(({ name, version, marker: number }, index) => {
    const [source, target] = [
      { ...bucket, name },
      { ...bucket, name: to + name.slice(from.length) },
    ];
    const keys = [historyKey(source), historyKey(target), versionKey(source, version), versionKey(source, number)];
    return service.onObject(target, partOf(attempt, index), keys, (step, { container, before }) => {
      const old = new OldVersions(step, source);
      const [record, marker] = [old.get(version), old.get(number)];
      if (record === null || marker === null || !isDeletion(marker)) return null;
      // Each object must have its own snapshot.
      if (before !== null || container?.versioning !== 'enabled' || record.snapshot !== null) return null;
      const moved = addVersion(service, step, target, successorOf(record, number));
      service.lists.hold(step, bucket.account, moved);
      const end = addVersion(service, step, target, renamedMarker(marker, { from, to }));
      new OldVersions(step, target).setNewestMarker(end);
      linkMove(step, source, version, number, { name: target.name, version: numberOf(moved) });
      step.grow();
      enforceAccountQuota(step, bucket.account, readAccount(step, bucket.account, service.clock));
      enforceContainerQuota(step, bucket.account, bucket.container, container);
      return null;
    });
  });
  await Promise.all(moves);
  return null;
}

function addVersion({ clock }: ObjectService, step: Step, key: ObjectKey, record: ObjectRecord): ObjectRecord {
  const account = readAccount(step, key.account, clock);
  const numbered = { ...record, version: nextNumber(account.lastVersion, step.epoch), isVersioned: true } as const;
  step.put(accountEntry(accountKey(key.account), { ...account, lastVersion: numbered.version }));
  new OldVersions(step, key).add(numbered);
  return numbered;
}

function renamedMarker(marker: ObjectRecord, { from, to }: FolderRename): ObjectRecord {
  const { deletion, sharedPath } = marker;
  const folderLength = deletion?.folderLength && deletion.folderLength + to.length - from.length;
  const isInside = sharedPath !== undefined && `${sharedPath}/`.startsWith(from);
  const path = isInside && (sharedPath.length < from.length ? to.slice(0, -1) : to + sharedPath.slice(from.length));
  return {
    ...marker,
    ...(deletion && folderLength && { deletion: { ...deletion, folderLength } }),
    ...(path && { sharedPath: path }),
  };
}

/**
 * Makes an old version of a file current, in place of its old entry. The usage stays the same, because the current
 * object becomes an old version. The file keeps its name and thus its readers.
 */
export function revertObject(
  service: ObjectService,
  { from, ...key }: Request<'revertObject'>,
  attempt: Attempt | null,
): Promise<Refused | null> {
  const source = { ...key, name: from.name };
  const keys = [historyKey(key), historyKey(source), versionKey(source, from.version)];
  return service.onObject<Refused | null>(key, attempt, keys, (step, state) => {
    const old = new OldVersions(step, source);
    const [record, { object, container }] = [old.get(from.version), state];
    if (record === null || record.isMarker || object === null) return { refused: 'no-object' };
    const isSameFile = (record.firstUpload ?? record.upload) === (object.firstUpload ?? object.upload);
    if (!isSameFile || container?.versioning !== 'enabled' || record.snapshot !== null || isManifest(record))
      return { refused: 'unmet' };
    const successor = { ...successorOf(record, numberOf(object)), modifiedAtMs: service.clock.wallMs() };
    const stored = replaceObject(service, step, state, successor)!;
    step.grow();
    old.take(record);
    if (record.movedTo !== undefined || record.movedFrom === undefined) bury(service, step, source, record);
    else {
      // The new version takes the end of the chain of moves, whose source would otherwise be charged.
      step.put(objectEntry(objectKey(key), { ...stored, movedFrom: from }));
      bury(service, step, source, { ...record, movedTo: { name: key.name, version: numberOf(stored), marker: 0 } });
    }
    return null;
  });
}
