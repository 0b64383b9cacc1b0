/**
 * The limits of a restricted key. They precede every role, ACL, share and policy, and never add a right. The lists name
 * what such a key may do, so a new permission, or an action without one, is refused until it is added here.
 */

import type { Action, Resource } from '../auth/authorize.ts';
import type { Identity } from '../core/identity.ts';
import type { Permission } from './permissions.ts';

/** ACLs and policies are absent: they show who has access, and may hold secrets. */
const READING: ReadonlySet<Permission> = new Set([
  'read-data',
  's3:GetAccelerateConfiguration',
  's3:GetBucketCORS',
  's3:GetBucketLocation',
  's3:GetBucketObjectLockConfiguration',
  's3:GetBucketOwnershipControls',
  's3:GetBucketRequestPayment',
  's3:GetBucketTagging',
  's3:GetBucketVersioning',
  's3:GetEncryptionConfiguration',
  's3:GetLifecycleConfiguration',
  's3:GetObject',
  's3:GetObjectAttributes',
  's3:GetObjectLegalHold',
  's3:GetObjectRetention',
  's3:GetObjectTagging',
  's3:GetObjectVersion',
  's3:GetObjectVersionAttributes',
  's3:GetObjectVersionTagging',
  's3:ListAllMyBuckets',
  's3:ListBucket',
  's3:ListBucketMultipartUploads',
  's3:ListBucketVersions',
  's3:ListMultipartUploadParts',
]);

/**
 * Bucket settings are absent: a quota or a lock limits the key, and a lifecycle rule would act after its revocation.
 * So is DeleteBucket, because the bucket could be created again without its policy and settings.
 */
const WRITING: ReadonlySet<Permission> = new Set([
  'bulk-delete',
  'write-data',
  's3:AbortMultipartUpload',
  's3:CreateBucket',
  's3:DeleteObject',
  's3:DeleteObjectTagging',
  's3:DeleteObjectVersion',
  's3:DeleteObjectVersionTagging',
  's3:PutObject',
  's3:PutObjectLegalHold',
  's3:PutObjectRetention',
  's3:PutObjectTagging',
  's3:PutObjectVersionTagging',
]);

/** A confined key has these on its account. Their operations filter or authorize each bucket. */
const PER_BUCKET: ReadonlySet<Permission> = new Set(['bulk-delete', 's3:ListAllMyBuckets']);

export const isRestricted = (identity: Identity | null): boolean => identity?.restriction !== undefined;

/** Returns null unless the key is confined to one bucket. */
export const confinedBucket = (identity: Identity | null): string | null => identity?.restriction?.bucket ?? null;

export function keyAllows(
  identity: Identity | null,
  action: Action,
  { account, container }: Omit<Resource, 'name'>,
  permission: Permission | undefined,
): boolean {
  if (identity?.restriction === undefined) return true;
  if (permission === undefined) return false;
  const { isReadOnly, bucket } = identity.restriction;
  if (bucket !== null) {
    if (account !== identity.account) return false;
    if (container === null ? !PER_BUCKET.has(permission) : container !== bucket) return false;
  }
  if (!isReadOnly) return READING.has(permission) || WRITING.has(permission);
  // An action can inherit the permission of its request. Only ListParts needs write access to read.
  return READING.has(permission) && (action !== 'write' || permission === 's3:ListMultipartUploadParts');
}
