/** Finds the account of a bucket, and opens the request in the object core. */

import * as core from '../../objects/index.ts';
import { conditionValuesOf } from '../object-http/condition-values.ts';
import { S3Error } from './errors.ts';
import { headerOf, type RouteAccess, type S3Request } from './request.ts';
import { splitCopySource } from './target.ts';

const COPY_SOURCE = 'x-amz-copy-source';
const EXPECTED_OWNER = 'x-amz-expected-bucket-owner';
const EXPECTED_SOURCE_OWNER = 'x-amz-source-expected-bucket-owner';

export async function openContext(request: S3Request, access: RouteAccess): Promise<core.RequestContext> {
  const { identity, bucket, ownBuckets } = request;
  if (bucket === null || access.isInOwnAccount) {
    if (identity === null) throw new S3Error('AccessDenied', 'The request must be signed.');
    return openIn(identity.account, request, access);
  }
  const isForeign = (headerOf(request, EXPECTED_OWNER) || identity?.account) !== identity?.account;
  const remembered = identity && !isForeign ? ownBuckets.find(identity.account, bucket) : null;
  const isRecent = remembered === 'recent';
  if (identity !== null && (isRecent || (remembered === 'expired' && verifiesBucket(request)))) {
    const context = await openIn(identity.account, request, access);
    // A request that skips the lookup has no records at all.
    if (context.found.container !== null || (isRecent && context.found.account === null)) return context;
    ownBuckets.forget(identity.account, bucket);
  }
  const account = await accountOf(request, bucket, EXPECTED_OWNER);
  if (account === identity?.account) ownBuckets.remember(account, bucket);
  return openIn(account, request, access);
}

/**
 * An account admin's read looks its bucket up, and is admitted even if that is missing. It can therefore try an entry
 * of any age, which saves an occasional client an index call for each request.
 */
function verifiesBucket(request: S3Request): boolean {
  const { method, identity, bucket } = request;
  const isAdminRead = (method === 'GET' || method === 'HEAD') && !identity?.isMember;
  return isAdminRead && !request.core.virtual.has(bucket!) && !headerOf(request, EXPECTED_OWNER);
}

/**
 * Any tenant can claim the name that an operator's job uses. The operator's role would then let that job upload to the
 * tenant's bucket, or empty it. For a change, the role therefore counts only if the request names the owner.
 */
function identityIn(account: string, request: S3Request): core.Identity | null {
  const { identity, method } = request;
  if (!identity?.isOperator || identity.account === account || method === 'GET' || method === 'HEAD') return identity;
  return headerOf(request, EXPECTED_OWNER) === account ? identity : { ...identity, isOperator: false };
}

function openIn(account: string, request: S3Request, access: RouteAccess): Promise<core.RequestContext> {
  const { credentials, bucket, key, query } = request;
  checkOwner(request, EXPECTED_OWNER, account);
  return core.openRequest(request.core, credentials, identityIn(account, request), {
    action: access.action,
    permission: (query.has('versionId') && access.versionPermission) || access.permission,
    conditionValues: valuesOf(request, access),
    resource: { account, container: bucket, name: key },
    mayDefer: access.mayDefer?.(request) ?? false,
    trace: request.trace,
  });
}

/** `header` selects among several accounts. By default, the bucket is the source of a copy. */
export async function accountOf(request: S3Request, bucket: string, header = EXPECTED_SOURCE_OWNER): Promise<string> {
  const owner = headerOf(request, header) || undefined;
  const account = await core.resolveBucket(request.core, request.identity, bucket, owner);
  if (typeof account === 'string') return account;
  if (request.identity !== null) await core.countRequest(request.core, request.identity.account);
  if (account === null) throw new S3Error('NoSuchBucket');
  const message = `Several other accounts have a bucket with this name. Name the one that you mean in ${header}.`;
  throw new S3Error('AmbiguousBucketName', message);
}

/** Guards a setting that opens a bucket to other accounts, whose requests would otherwise reach another bucket. */
export async function requireBucketName(context: core.RequestContext): Promise<void> {
  if (await core.holdsBucketName(context)) return;
  const message =
    'For clients outside your account, this name means another bucket, so this one cannot be opened to them. ' +
    'Use a bucket with another name, or a share or a public link.';
  throw new S3Error('BucketAlreadyExists', message);
}

/** A bucket name can pass to another account. With `header`, a client states which account it means. */
export function checkOwner(request: S3Request, header: string, account: string): void {
  if ((headerOf(request, header) || account) !== account)
    throw new S3Error('AccessDenied', `The bucket does not belong to the account in ${header}.`);
}

function valuesOf(request: S3Request, access: RouteAccess): core.ConditionValues {
  const values = conditionValuesOf(request, request.query);
  return (key) => {
    // Only the request that creates a multipart upload has its ACL and its encryption.
    const isOfCreation = key === 's3:x-amz-acl' || key === 's3:x-amz-server-side-encryption';
    if (isOfCreation && request.query.has('uploadId')) return null;
    if (key !== 's3:x-amz-copy-source' || !('header' in access && access.header === COPY_SOURCE)) return values(key);
    // One source has many spellings, and a Deny must match all of them.
    return splitCopySource(headerOf(request, COPY_SOURCE)).path ?? undefined;
  };
}
