/**
 * The access of an object that returns from the trash. The shares and links that its deletion has ended return in the
 * step of the first restored object, and only if that gives no file a new reader: neither this one, nor one that has
 * taken the place of the deleted files.
 */
import type { Clock } from '../../../base/index.ts';
import { accountOf } from '../../codec.ts';
import { accountKey, linkKey, type ObjectKey, objectKey } from '../../core/keys.ts';
import type { DeletionFields, ObjectRecord } from '../../core/records.ts';
import { numberOf } from '../../core/versions.ts';
import { findExposure } from '../../readers/arrivals.ts';
import { withEnded, withoutEnded } from '../../sharing/ended.ts';
import { ownGrants, remainderOf } from '../../sharing/exposure.ts';
import { admitsUsers, isReservation, NO_GRANT, SHARING_LIMITS } from '../../sharing/grants.ts';
import { isFolderLink } from '../../sharing/links.ts';
import { isWithinRights } from '../../sharing/moves.ts';
import { folderPrefix, isTooDeep, type SharedPath } from '../../sharing/paths.ts';
import { describesHidden, findNewReaders } from '../../sharing/readers.ts';
import { sharedPathOf, tallyKey, tallyOf } from '../../sharing/records.ts';
import type { RestoredAccess, RestoreTerms } from '../../trash/calls.ts';
import { claimBucket } from '../buckets/bucket-steps.ts';
import { accessAt, sourcesOfTrace } from '../sharing/arrivals.ts';
import { isFileEntry } from '../sharing/emptied-folders.ts';
import type { FileTrace } from '../sharing/file-traces.ts';
import { shareKeysOf, storePath } from '../sharing/share-steps.ts';
import type { Step } from '../step.ts';
import { locationIn, lostShare } from './markers.ts';

/** What may return to one path. */
interface Return {
  readonly path: SharedPath;
  grants: boolean;
  link: boolean;
}

/** `key` is the name that the object is about to get, and `trace` says what has become of its file. */
export function restoreAccess(
  step: Step,
  clock: Clock,
  key: ObjectKey,
  marker: ObjectRecord,
  terms: RestoreTerms,
  trace?: FileTrace,
): RestoredAccess {
  const keys = shareKeysOf(key);
  step.need(keys);
  const paths = keys.flatMap((each) => sharedPathOf(step.get(each)) ?? []);
  const returns = paths.map((path) => findReturn(step, key, path, numberOf(marker), terms));
  const after = withoutNewReaders(key, marker, returns);
  const [newReader] = findNewReaders({ to: locationIn(key, after), had: marker.readers });
  const exposedBy =
    (terms.keepsAccess ? newReader?.path : lostShare(key, marker, after)) ??
    (trace ? findLaterHiding(step, clock, key, after, trace) : null);
  if (exposedBy !== null && !terms.mayExpose) return { exposedBy };
  let returned = 0;
  for (const [index, { path, grants, link }] of returns.entries()) {
    // What has not returned with a file could never return later.
    const isSpent = path.name === key.name && !path.isFolder && path.ended !== undefined;
    if (!grants && !link && !isSpent) continue;
    const isShared = grants && after[index]!.grants.some(admitsUsers);
    storePath(step, clock, { ...key, name: path.name }, path, isSpent ? withoutEnded(after[index]!) : after[index]!);
    if (isShared) claimBucket(step, key);
    returned += Number(isShared || link);
  }
  if (terms.keepsAccess && terms.rights !== undefined && newReader === undefined)
    hideAgain(step, clock, key, marker, paths);
  return { returned, isWidened: newReader !== undefined };
}

/** Returns the path that would open a version whose file has been hidden under a later name. */
function findLaterHiding(step: Step, clock: Clock, key: ObjectKey, paths: readonly SharedPath[], trace: FileTrace) {
  const sources = sourcesOfTrace(step, clock, trace, key);
  // The file has just moved again, and may be hidden there.
  if (sources === null) return trace.key.name;
  if (sources.length === 0) return null;
  const exposure = findExposure(sources, { ...accessAt(step, clock, key), find: locationIn(key, paths).find });
  return exposure && (exposure.path || key.name);
}

/**
 * A move of the folder above removes the share that hid a deleted file. Without it, the restored file would take the
 * readers of the next folder that it moves to.
 */
function hideAgain(step: Step, clock: Clock, key: ObjectKey, marker: DeletionFields, paths: readonly SharedPath[]) {
  const { sharedPath, readers = '' } = marker;
  if (sharedPath === undefined || !describesHidden(readers) || paths.length > 0) return;
  if ((tallyOf(step.get(tallyKey(key)))?.count ?? 0) >= SHARING_LIMITS.paths) return;
  const name = hasFiles(step, key, sharedPath) ? key.name : sharedPath;
  if (name !== sharedPath && (hasFiles(step, key, name) || isTooDeep(name))) return;
  const isFolder = name !== key.name || name.endsWith('/');
  storePath(step, clock, { ...key, name }, null, { name, grants: [NO_GRANT], link: '', isFolder });
}

function findReturn(step: Step, key: ObjectKey, path: SharedPath, version: number, terms: RestoreTerms): Return {
  const { ended } = path;
  const { rights, keepsAccess = false } = terms;
  if (ended === undefined || rights === undefined || path.grants.some(isReservation))
    return { path, grants: false, link: false };
  // A plain deletion leaves the share of a folder, so a plain restore expects it.
  const grants =
    (keepsAccess || path.isFolder) &&
    ended.grants.length > 0 &&
    version <= ended.grantsVersion &&
    ownGrants(path).length === 0 &&
    isWithinRights({ ...path, grants: ended.grants, link: '' }, rights);
  const link =
    keepsAccess &&
    rights.links &&
    ended.link !== '' &&
    version <= ended.linkVersion &&
    path.link === '' &&
    isFolderLink(ended.link) === key.name.startsWith(folderPrefix(path.name)) &&
    ended.resetAtMs === (accountOf(step.get(accountKey(key.account)))?.accessResetAtMs ?? 0) &&
    step.get(linkKey(ended.link)) === null;
  const isFree = (grants || link) && !hasFiles(step, key, path.name);
  return { path, grants: grants && isFree, link: link && isFree };
}

function hasFiles(step: Step, restored: ObjectKey, name: string): boolean {
  const own = step.get(objectKey({ ...restored, name }));
  if (own !== null && isFileEntry(own)) return true;
  const prefix = objectKey({ ...restored, name: folderPrefix(name) });
  // One restore returns many files concurrently, and a returning share must not miss any of them.
  return step.hasAny({ prefix, removed: objectKey(restored), matches: isFileEntry, isExact: true });
}

/** Gives up each return that would add a reader, which may uncover another one. Returns the paths after the rest. */
function withoutNewReaders(key: ObjectKey, { readers: had }: DeletionFields, returns: readonly Return[]): SharedPath[] {
  for (;;) {
    const after = applyReturns(key, returns);
    let hasChanged = false;
    for (const { path, grant } of findNewReaders({ to: locationIn(key, after), had })) {
      const [cause, part] = [returns.find((each) => each.path.name === path)!, grant ? 'grants' : 'link'] as const;
      hasChanged ||= cause[part];
      cause[part] = false;
    }
    if (!hasChanged) return after;
  }
}

function applyReturns(key: ObjectKey, returns: readonly Return[]): SharedPath[] {
  const paths = returns.map(({ path, grants, link }) => {
    const live = { ...path, ...(grants && { grants: path.ended!.grants }), ...(link && { link: path.ended!.link }) };
    return withEnded(live, { ...(grants && { grants: [] }), ...(link && { link: '' }) });
  });
  // A share whose entries were all revoked stays only where it hides something.
  return paths.map((path, index) =>
    returns[index]!.grants && ownGrants(path).length === 0
      ? { ...path, grants: remainderOf(locationIn({ ...key, name: path.name }, paths), path.grants) }
      : path,
  );
}
