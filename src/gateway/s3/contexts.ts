/** Finds the account of a bucket, and opens the request in the object core. */

import * as core from '../../objects/index.ts';
import { conditionValuesOf } from '../object-http/condition-values.ts';
import { S3Error } from './errors.ts';
import { type Access, headerOf, type S3Request } from './request.ts';

export async function openContext(request: S3Request, access: Access): Promise<core.RequestContext> {
  const { identity, credentials, bucket, key, query } = request;
  const account = bucket === null || access.isInOwnAccount ? identity?.account : await accountOf(request, bucket);
  if (account === undefined) throw new S3Error('AccessDenied', 'The request must be signed.');
  checkOwner(request, 'x-amz-expected-bucket-owner', account);
  return core.openRequest(request.core, credentials, identity, {
    action: access.action,
    permission: (query.has('versionId') && access.versionPermission) || access.permission,
    conditionValues: conditionValuesOf(request, query),
    resource: { account, container: bucket, name: key },
    mayDefer: access.mayDefer?.(request) ?? false,
  });
}

export async function accountOf(request: S3Request, bucket: string): Promise<string> {
  const account = await core.resolveBucket(request.core, request.identity, bucket);
  if (account === null) throw new S3Error('NoSuchBucket');
  return account;
}

/** A bucket name can pass to another account. With `header`, a client states which account it means. */
export function checkOwner(request: S3Request, header: string, account: string): void {
  if ((headerOf(request, header) || account) !== account)
    throw new S3Error('AccessDenied', `The bucket does not belong to the account in ${header}.`);
}
