/** Operations on the policy and the canned ACL of a bucket. */
import { isPublicEntry, namesAnyAccount, opensToAnyReferrer } from '../auth/acl.ts';
import type { ObjectCalls } from '../calls.ts';
import { aclOf } from '../core/headers.ts';
import type { Headers } from '../core/records.ts';
import { CANNED_ACL_HEADER, type CannedAcl } from '../policy/canned-acls.ts';
import { parsePolicy } from '../policy/parse.ts';
import { isPublicPolicy, type Policy } from '../policy/policy.ts';
import { checkPrincipals } from '../policy/principals.ts';
import { putConfiguration } from './configurations.ts';
import type { ContainerContext } from './containers.ts';
import { enforce, isVirtual, openOther, withConditionValues } from './context.ts';
import { withPolicy } from './policy-lookups.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** Throws `InvalidPolicy`. The text is stored as it is. */
export async function putPolicy(context: ContainerContext, text: string): Promise<void> {
  enforce(context, 'administer', 's3:PutBucketPolicy');
  headersOf(context);
  const { account, container } = context.resource;
  const { data, authentication } = context.core;
  await checkPrincipals(parsePolicy(text, container, data.isEncrypted), account, authentication);
  await putConfiguration(context, 'policy', text);
}

/** Whether a policy or an ACL opens anything in the bucket to every client or every user. Object ACLs do not count. */
export function isPublicBucket(context: ContainerContext): boolean {
  enforce(context, 'administer', 's3:GetBucketPolicyStatus');
  return opensToPublic(headersOf(context), context.found.policy);
}

/** Like `isPublicBucket`, for the admin API: it authorizes nothing. A missing bucket is not public. */
export async function lookUpPublicAccess(index: ObjectCalls, account: string, container: string): Promise<boolean> {
  const resource = { account, container, name: null };
  const found = await withPolicy(index, resource, await index.look(resource));
  return opensToPublic(found.container?.headers ?? {}, found.policy);
}

function opensToPublic(headers: Headers, policy: Policy | undefined): boolean {
  const [read, write] = [aclOf(headers, 'read'), aclOf(headers, 'write')];
  if (opensToAnyReferrer(read) || [...read, ...write].some(namesAnyAccount)) return true;
  return headers[CANNED_ACL_HEADER] !== undefined || (policy !== undefined && isPublicPolicy(policy));
}

/** A container ACL that lets every client or user list counts as the corresponding canned ACL. */
export function getBucketAcl(context: ContainerContext): CannedAcl {
  enforce(context, 'administer', 's3:GetBucketAcl');
  const headers = headersOf(context);
  const [canned, read] = [headers[CANNED_ACL_HEADER] as CannedAcl | undefined, aclOf(headers, 'read')];
  if (canned !== 'public-read-write' && opensToAnyReferrer(read) && read.includes('.rlistings')) return 'public-read';
  return canned ?? (read.some(namesAnyAccount) ? 'authenticated-read' : 'private');
}

/** Also removes the public entries of the container ACLs, and for `private` all of them. */
export async function putBucketAcl(opened: ContainerContext, acl: CannedAcl): Promise<void> {
  const { account, container } = opened.resource;
  const requested = withConditionValues(opened, { 's3:x-amz-acl': acl });
  // The body of the request may have taken long, and an entry that was revoked meanwhile must not return.
  const context = await openOther(requested, 'administer', opened.resource, 's3:PutBucketAcl');
  const headers: Record<string, string> = { ...cannedAclHeaders(acl) };
  for (const action of ['read', 'write'] as const) {
    const entries = aclOf(headersOf(context), action);
    const kept = acl === 'private' ? [] : entries.filter((entry) => !isPublicEntry(entry));
    if (kept.join() !== entries.join()) headers[`x-container-${action}`] = kept.join();
  }
  unlessRefused(await context.core.index.changeContainer({ account, container, headers, mayCreate: false }));
}

export const cannedAclHeaders = (acl: CannedAcl): Headers => ({ [CANNED_ACL_HEADER]: acl === 'private' ? '' : acl });

function headersOf({ core, resource, found }: ContainerContext): Headers {
  if (found.container === null && !isVirtual(core, resource)) throw new ObjectError('no-container');
  return found.container?.headers ?? {};
}
