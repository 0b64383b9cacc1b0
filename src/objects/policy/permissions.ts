/** The actions of bucket policies. They are called permissions here, because the core has a coarser `Action`. */
import type { Action, Resource } from '../auth/authorize.ts';

interface Scope {
  /** Whether a statement must name the bucket or the object. */
  readonly level: 'bucket' | 'object';
  /** The widest action that an operation with this permission needs. */
  readonly action: Action;
}

const bucket = (action: Action): Scope => ({ level: 'bucket', action });
const object = (action: Action): Scope => ({ level: 'object', action });

export const PERMISSIONS = {
  's3:AbortMultipartUpload': object('write'),
  's3:BypassGovernanceRetention': object('administer'),
  's3:DeleteBucket': bucket('administer'),
  's3:DeleteBucketPolicy': bucket('administer'),
  's3:DeleteObject': object('write'),
  's3:DeleteObjectTagging': object('write'),
  's3:DeleteObjectVersion': object('administer'),
  's3:DeleteObjectVersionTagging': object('administer'),
  's3:GetAccelerateConfiguration': bucket('administer'),
  's3:GetBucketAcl': bucket('administer'),
  's3:GetBucketCORS': bucket('administer'),
  's3:GetBucketLocation': bucket('administer'),
  's3:GetBucketObjectLockConfiguration': bucket('administer'),
  's3:GetBucketOwnershipControls': bucket('administer'),
  's3:GetBucketPolicy': bucket('administer'),
  's3:GetBucketPolicyStatus': bucket('administer'),
  's3:GetBucketRequestPayment': bucket('administer'),
  's3:GetBucketTagging': bucket('administer'),
  's3:GetBucketVersioning': bucket('administer'),
  's3:GetEncryptionConfiguration': bucket('administer'),
  's3:GetLifecycleConfiguration': bucket('administer'),
  's3:GetObject': object('read'),
  's3:GetObjectAcl': object('administer'),
  's3:GetObjectAttributes': object('read'),
  's3:GetObjectLegalHold': object('administer'),
  's3:GetObjectRetention': object('administer'),
  's3:GetObjectTagging': object('read'),
  's3:GetObjectVersion': object('administer'),
  's3:GetObjectVersionAcl': object('administer'),
  's3:GetObjectVersionAttributes': object('administer'),
  's3:GetObjectVersionTagging': object('administer'),
  's3:ListBucket': bucket('read'),
  's3:ListBucketMultipartUploads': bucket('administer'),
  's3:ListBucketVersions': bucket('administer'),
  's3:ListMultipartUploadParts': object('write'),
  's3:PutBucketAcl': bucket('administer'),
  's3:PutBucketCORS': bucket('administer'),
  's3:PutBucketObjectLockConfiguration': bucket('administer'),
  's3:PutBucketPolicy': bucket('administer'),
  's3:PutBucketTagging': bucket('administer'),
  's3:PutBucketVersioning': bucket('administer'),
  's3:PutEncryptionConfiguration': bucket('administer'),
  's3:PutLifecycleConfiguration': bucket('administer'),
  's3:PutObject': object('write'),
  's3:PutObjectAcl': object('administer'),
  's3:PutObjectLegalHold': object('administer'),
  's3:PutObjectRetention': object('administer'),
  's3:PutObjectTagging': object('write'),
  's3:PutObjectVersionAcl': object('administer'),
  's3:PutObjectVersionTagging': object('administer'),
} as const satisfies Record<string, Scope>;

/** A permission that a bucket policy can allow or deny. */
export type BucketPermission = keyof typeof PERMISSIONS;

/** With these, an owner's operation that S3 lacks declares that it manages no access, and so admits restricted keys. */
type DataPermission = 'read-data' | 'write-data' | 'bulk-delete';

/** No bucket policy applies to the others. */
export type Permission = BucketPermission | DataPermission | 's3:CreateBucket' | 's3:ListAllMyBuckets';

export const isBucketPermission = (name: string | undefined): name is BucketPermission =>
  name !== undefined && Object.hasOwn(PERMISSIONS, name);

/** A policy never denies these to an owner, and never allows them outside the account. */
export const managesPolicy = (permission: Permission | undefined): boolean =>
  permission === 's3:GetBucketPolicy' || permission === 's3:PutBucketPolicy' || permission === 's3:DeleteBucketPolicy';

export const isReadOnly = (permission: Permission | undefined): boolean =>
  /^(s3:Get|s3:List|read-data)/.test(permission ?? '');

export const reachesOldVersions = (permission: Permission | undefined): boolean =>
  permission?.includes('ObjectVersion') ?? false;

/** Whether an Allow of `permission` can satisfy `action`. */
export function covers(permission: BucketPermission, action: Action): boolean {
  const widest = PERMISSIONS[permission].action;
  return widest === 'administer' || widest === action || (widest === 'read' && action === 'browse');
}

/** Whether the request names a bucket, and the permission must be tested for each of its objects. */
export const isPerObject = (permission: Permission | undefined, { name }: Resource): boolean =>
  name === null && isBucketPermission(permission) && PERMISSIONS[permission].level === 'object';

/**
 * Returns the permission that decides `action` in a request that was opened with `opened`. Only a request for a
 * permission that covers `administer` can get that action from a policy.
 */
export function permissionFor(action: Action, resource: Resource, opened: Permission | undefined) {
  if (isBucketPermission(opened) && covers(opened, action) && !isPerObject(opened, resource)) return opened;
  if (action === 'administer') return undefined;
  if (action === 'write') return resource.name === null ? undefined : 's3:PutObject';
  return action === 'read' && resource.name !== null ? 's3:GetObject' : 's3:ListBucket';
}
