/** The part of a move's step that carries the object's own share and link. */
import type { Clock } from '../../../base/index.ts';
import type { Table } from '../../../mapper/index.ts';
import type { Refused } from '../../calls.ts';
import { next, type ObjectKey, objectKey, shareKey } from '../../core/keys.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { isLive } from '../../sharing/ended.ts';
import * as exposure from '../../sharing/exposure.ts';
import { admitsUsers, isReservation, SHARING_LIMITS } from '../../sharing/grants.ts';
import { isFolderLink } from '../../sharing/links.ts';
import { type AccessKeeping, isWithinRights } from '../../sharing/moves.ts';
import { folderPrefix, isFile, isTooDeep, pathsAbove, type SharedPath } from '../../sharing/paths.ts';
import { sharedPathOf, tallyKey, tallyOf } from '../../sharing/records.ts';
import { claimBucket } from '../buckets/bucket-steps.ts';
import { noteDeparture } from '../revocations.ts';
import { firstEntry } from '../scans.ts';
import type { Step } from '../step.ts';
import { hasOthersBelow } from './arrivals.ts';
import { folderKeysOf, suspendLinksOfMoved } from './emptied-folders.ts';
import { storePath } from './share-steps.ts';

interface ObjectMove extends AccessKeeping {
  readonly from: ObjectKey;
  readonly to: ObjectKey;
  readonly object: ObjectRecord;
}

export const unshared = (name: string, isFolder: boolean): SharedPath => ({ name, grants: [], link: '', isFolder });

/** Whether the folder has an object besides its own marker. */
export async function hasContent(table: Table, key: ObjectKey): Promise<boolean> {
  const prefix = objectKey({ ...key, name: folderPrefix(key.name) });
  return (await firstEntry(table, prefix, next(prefix))) !== null;
}

export const sharingKeysOf = (key: ObjectKey): Uint8Array[] => [tallyKey(key), shareKey(key), ...folderKeysOf(key)];

/** Must follow the removal of the source, which has ended its link. It decides by the records before the step. */
export function carryAccess(step: Step, clock: Clock, move: ObjectMove): Refused | null {
  const { rights, allowsExposure } = move;
  const endAt = (key: ObjectKey, read: 'original' | 'get') => ({
    ...key,
    find: (name: string) => sharedPathOf(step[read](shareKey({ ...key, name }))),
  });
  const [from, vacated, to] = [endAt(move.from, 'original'), endAt(move.from, 'get'), endAt(move.to, 'get')];
  if (!allowsExposure && exposure.escapesDeny(from, move)) return { refused: 'move-exposes' };
  const isFolder = !isFile(from.name, move.object);
  const own = isFolder ? null : from.find(from.name);
  const present = () => to.find(to.name) ?? unshared(to.name, isFolder);
  const store = (end: typeof to, path: SharedPath) => storePath(step, clock, end, end.find(end.name), path);
  if (own !== null && isLive(own) && rights !== null) {
    const carried = { ...own, link: isFolderLink(own.link) ? '' : own.link, isFolder: false };
    const isOccupied = hasOthersBelow(step, move.to, to.name);
    const refused = isWithinRights(carried, rights) ? findObstacle(carried, present(), isOccupied) : 'move-denied';
    if (refused !== null) return { refused };
    // The versions at the old name record their readers, so they need no share. Objects below that name do.
    const isFree = step.supports('unaskedReaders') && !own.isFolder && !hasOthersBelow(step, move.from, from.name);
    store(vacated, {
      ...own,
      grants: isFree ? [] : exposure.remainderOf(from, own.grants),
      link: carried.link ? '' : own.link,
    });
    store(to, { ...exposure.withArrival(present(), carried), isFolder: present().isFolder });
    if (carried.grants.some(admitsUsers)) claimBucket(step, to);
    if (from.container !== to.container) noteDeparture(step, clock, from, carried);
  }
  suspendLinksOfMoved(step, clock, from, to);
  return exceedsLimits(step, from, to) ? { refused: 'sharing-limit' } : null;
}

function findObstacle(carried: SharedPath, present: SharedPath, isOccupied: boolean) {
  if (carried.grants.some(isReservation)) return 'move-unfinished';
  if (present.grants.some(isReservation) || (carried.link && present.link)) return 'move-conflict';
  if (carried.grants.length === 0 || exposure.isSameShare(carried.grants, present.grants)) return null;
  if (exposure.ownGrants(present).length > 0) return 'move-conflict';
  return isOccupied ? 'move-occupied' : null;
}

function exceedsLimits(step: Step, from: exposure.MoveEnd, to: exposure.MoveEnd): boolean {
  if (to.find(to.name)?.grants.length && isTooDeep(to.name)) return true;
  const count = tallyOf(step.get(tallyKey(to)))?.count ?? 0;
  if (count <= Math.max(SHARING_LIMITS.paths, tallyOf(step.original(tallyKey(to)))?.count ?? 0)) return false;
  return (
    count > SHARING_LIMITS.pathsInFlight ||
    pathsAbove(to.name).every((path) => exposure.originOf(to, path, from) === null)
  );
}
