import { ArchipelagoError, type Clock } from '../../../base/index.ts';
import { type ObjectKey, objectKey } from '../../core/keys.ts';
import type { ContainerRecord, DeletionFields, ObjectRecord } from '../../core/records.ts';
import { objectOf } from '../../object-codec.ts';
import { recordBucketReaders } from '../../readers/bucket-readers.ts';
import { beforeDeletion } from '../../sharing/ended.ts';
import { admitsUsers } from '../../sharing/grants.ts';
import { isFile, nearestShare, type SharedPath } from '../../sharing/paths.ts';
import { describeReaders, describesHidden, findNewReaders, type Location } from '../../sharing/readers.ts';
import { sharedPathOf } from '../../sharing/records.ts';
import { bucketAccess } from '../sharing/arrivals.ts';
import { shareKeysOf } from '../sharing/share-steps.ts';
import type { Step } from '../step.ts';

interface DeletedName {
  readonly key: ObjectKey;
  readonly container: ContainerRecord | null;
  readonly before: ObjectRecord | null;
}

/** `covered` is the marker of a name that is deleted already. The newest marker thus describes the real deletion. */
export function deletionFields(
  step: Step,
  { key, container }: Omit<DeletedName, 'before'>,
  covered: ObjectRecord | null,
  isMove: boolean,
): DeletionFields {
  const isMoved = covered === null ? isMove : covered.isMoved;
  const { sharedPath, readers } = covered ?? (container?.hasShares ? accessBefore(step, key) : {});
  return { ...(isMoved && { isMoved }), ...(sharedPath && { sharedPath }), ...(readers && { readers }) };
}

/** Returns the field for the marker of `before`. A name without an object has had no readers. */
export function bucketReadersField(step: Step, clock: Clock, { key, container, before }: DeletedName) {
  if (before === null || !step.supports('unaskedReaders')) return {};
  try {
    const bucket = { ...bucketAccess(step, clock, key), policyRevision: container?.configurations?.policy };
    const bucketReaders = recordBucketReaders(bucket, key.name, before.attributes);
    return bucketReaders === '' ? {} : { bucketReaders };
  } catch (error) {
    // A lost policy closes the bucket, and must not stop the expiry of its objects.
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return {};
    throw error;
  }
}

/** The deletion itself may have ended the object's own share in this step. */
function accessBefore(step: Step, key: ObjectKey): DeletionFields {
  const keys = shareKeysOf(key);
  step.need(keys);
  const stored = keys.flatMap((each) => sharedPathOf(step.original(each)) ?? []);
  // A folder's link and share end with its last file, which may precede the folder markers of the same deletion.
  const isFolder = !isFile(key.name, objectOf(step.original(objectKey(key))));
  const paths = stored.map((path) => (isFolder ? beforeDeletion(path) : path));
  const location = locationIn(key, paths);
  const [share, readers] = [nearestShare(key.name, location.find), describeReaders(location)];
  return { ...(share && { sharedPath: share.name }), ...(readers !== '' && { readers }) };
}

export function locationIn(key: ObjectKey, paths: readonly SharedPath[]): Location {
  return { ...key, find: (name) => paths.find((path) => path.name === name) };
}

/**
 * Returns the path of the share that applied at the deletion, if the object that it hid would gain a reader, or if it
 * is gone and a share or a link above it would open the object now. `paths` are those of `shareKeysOf`.
 */
export function lostShare(
  key: ObjectKey,
  { sharedPath, readers: had = '' }: DeletionFields,
  paths: readonly SharedPath[],
): string | null {
  if (sharedPath === undefined) return null;
  if (describesHidden(had) && findNewReaders({ to: locationIn(key, paths), had }).length > 0) return sharedPath;
  for (const { name, grants, link } of paths) {
    const isAbove = name.length < sharedPath.replace(/\/$/, '').length;
    if (isAbove && (link || grants.some(admitsUsers))) return sharedPath;
    if (grants.length > 0) break;
  }
  return null;
}
