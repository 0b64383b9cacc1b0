/**
 * The rights that each effect on an object needs. A protocol admits a request by its route, but one route can have
 * several effects, and one effect several routes. An operation therefore names what it is about to do, and this file
 * decides. It makes no difference whether the client has asked for a value or the operation inherits it.
 */
import type { Action } from '../auth/authorize.ts';
import type { Metadata } from '../core/copies.ts';
import type { CannedAcl } from '../policy/canned-acls.ts';
import type { ConditionKey } from '../policy/conditions.ts';
import type { BucketPermission } from '../policy/permissions.ts';
import type { SharingChange } from '../sharing/calls.ts';
import { EVERY_USER } from '../sharing/grants.ts';
import { enforce, isAllowed, isOwner, type RequestContext } from './context.ts';

/** Roles, container ACLs, shares and signed URLs grant the action. A bucket policy allows or denies the permission. */
const RIGHTS = {
  'read-content': ['read', 's3:GetObject'],
  'read-version': ['read', 's3:GetObjectVersion'],
  'read-tags': ['read', 's3:GetObjectTagging'],
  'read-old-tags': ['administer', 's3:GetObjectVersionTagging'],
  'read-access': ['administer', 's3:GetObjectAcl'],
  write: ['write', 's3:PutObject'],
  /** Now, or by an expiry time. */
  delete: ['write', 's3:DeleteObject'],
  /** Loses the content or the metadata of a version that an overwrite would keep. */
  'destroy-version': ['administer', 's3:DeleteObjectVersion'],
  'set-tags': ['write', 's3:PutObjectTagging'],
  'set-retention': ['administer', 's3:PutObjectRetention'],
  'set-legal-hold': ['administer', 's3:PutObjectLegalHold'],
  'grant-access': ['administer', 's3:PutObjectAcl'],
} as const satisfies Record<string, readonly [Action, BucketPermission]>;

type Effect = keyof typeof RIGHTS;

export function allowsEffect(context: RequestContext, effect: Effect): boolean {
  const [action, permission] = RIGHTS[effect];
  return isAllowed(context, action, permission);
}

export function enforceEffect(context: RequestContext, effect: Effect): void {
  const [action, permission] = RIGHTS[effect];
  enforce(context, action, permission);
}

/**
 * Gives a policy's conditions the canned ACL that equals the access being granted, whichever header the client has
 * sent. Undefined stands for access by named users.
 */
export function granting<Context extends RequestContext>(context: Context, acl: CannedAcl | undefined): Context {
  const conditionValues = (key: ConditionKey) => (key === 's3:x-amz-acl' ? acl : context.conditionValues?.(key));
  return { ...context, conditionValues };
}

export type GuardedMetadata = Partial<Pick<Metadata, 'deleteAt' | 'attributes'>>;

/** `context` must be that of the written object. A COPY request is opened for its source. */
export const sharingOfWrite = (context: RequestContext): SharingChange | undefined =>
  context.isSharingOptional && !isOwner(context) ? undefined : context.sharing;

/** Authorizes a write that leaves the object with this metadata, and with the share and link of the context. */
export function enforceWrite(context: RequestContext, { deleteAt, attributes }: GuardedMetadata): void {
  const sharing = sharingOfWrite(context);
  enforceEffect(context, 'write');
  if (sharing !== undefined) enforceSharing(context, sharing);
  if (sharing?.link) enforceEffect(granting(context, 'public-read'), 'write');
  if (deleteAt) enforceEffect(context, 'delete');
  if (attributes === undefined) return;
  if (attributes.tags?.length) enforceEffect(context, 'set-tags');
  if (attributes.retention) enforceEffect(context, 'set-retention');
  if (attributes.hasLegalHold) enforceEffect(context, 'set-legal-hold');
  if (attributes.isPublic) for (const effect of PUBLIC_WRITE) enforceEffect(publishing(context), effect);
}

const PUBLIC_WRITE = ['write', 'grant-access'] as const;

export const mayWritePublic = (context: RequestContext): boolean =>
  PUBLIC_WRITE.every((effect) => allowsEffect(publishing(context), effect));

function publishing(context: RequestContext): RequestContext {
  const isWritable = context.conditionValues?.('s3:x-amz-acl') === 'public-read-write';
  return granting(context, isWritable ? 'public-read-write' : 'public-read');
}

/** Only owners share, and a Deny stops them. Revoking always works. */
export function enforceSharing(context: RequestContext, { grants, link }: SharingChange): void {
  enforce(context, 'administer');
  if (link) enforceEffect(granting(context, 'public-read'), 'grant-access');
  if (!grants?.length) return;
  const isForAll = grants.some(({ text }) => text === EVERY_USER);
  enforceEffect(granting(context, isForAll ? 'authenticated-read' : undefined), 'grant-access');
}
