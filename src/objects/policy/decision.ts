/** Applies a bucket's policy and canned ACLs to the verdict of roles, container ACLs, shares and signed URLs. */
import type { Action, Principal, Resource, Verdict } from '../auth/authorize.ts';
import { allows } from '../auth/authorize.ts';
import type { StatResult } from '../calls.ts';
import { isOpenedByAcl } from './canned-acls.ts';
import { type ConditionValues, TAG_KEY } from './conditions.ts';
import { type BucketPermission, covers, managesPolicy } from './permissions.ts';
import { hasStatement, type Policy } from './policy.ts';

/** The records of a resource, with the policy of its container. */
export interface Lookup extends StatResult {
  readonly policy?: Policy;
}

export interface AccessRequest {
  readonly principal: Principal;
  readonly resource: Resource;
  readonly found: Lookup;
  /** Absent for work without an HTTP request, such as a clone. */
  readonly conditionValues?: ConditionValues | undefined;
}

/** A Deny of the plain permission covers versions too. Otherwise `versionId=null` would get around it. */
const PLAIN_PERMISSIONS: Partial<Record<BucketPermission, BucketPermission>> = {
  's3:DeleteObjectVersion': 's3:DeleteObject',
  's3:DeleteObjectVersionTagging': 's3:DeleteObjectTagging',
  's3:GetObjectAttributes': 's3:GetObject',
  's3:GetObjectVersion': 's3:GetObject',
  's3:GetObjectVersionAcl': 's3:GetObjectAcl',
  's3:GetObjectVersionAttributes': 's3:GetObjectAttributes',
  's3:GetObjectVersionTagging': 's3:GetObjectTagging',
  's3:PutObjectVersionAcl': 's3:PutObjectAcl',
  's3:PutObjectVersionTagging': 's3:PutObjectTagging',
};

/** A Deny overrides every right, except that of an owner to manage the policy. An Allow never makes an owner. */
export function decide(request: AccessRequest, base: Verdict, action: Action, permission: BucketPermission): Verdict {
  if (base === 'owner' && managesPolicy(permission)) return base;
  if (allows(base)) return isDenied(request, permission) ? 'forbidden' : base;
  return isGranted(request, action, permission) && !isDenied(request, permission) ? 'granted' : base;
}

/** A temporary URL or a public link acts for the account that has issued it. */
function isDenied(request: AccessRequest, permission: BucketPermission): boolean {
  const { identity, temporaryUrl, link } = request.principal;
  if (request.found.policy === undefined) return false;
  const principals = identity === null ? [] : [identity.account, `${identity.account}:${identity.user}`];
  if (temporaryUrl !== null || link !== undefined) principals.push(request.resource.account);
  const plain = PLAIN_PERMISSIONS[permission];
  return matches(request, 'Deny', principals, permission) || (plain !== undefined && isDenied(request, plain));
}

/** An Allow for an account does not reach its members, as it does not reach the users of an AWS account. */
function isGranted(request: AccessRequest, action: Action, permission: BucketPermission): boolean {
  const { identity, temporaryUrl, link } = request.principal;
  if (temporaryUrl !== null || link !== undefined || !covers(permission, action)) return false;
  if (action !== 'administer' && isOpenedByAcl(request.found, identity, permission)) return true;
  if (managesPolicy(permission) && identity?.account !== request.resource.account) return false;
  const user = identity === null ? [] : [`${identity.account}:${identity.user}`];
  return matches(request, 'Allow', identity?.isMember === false ? [identity.account, ...user] : user, permission);
}

function matches(request: AccessRequest, effect: 'Allow' | 'Deny', principals: string[], permission: BucketPermission) {
  const { container, name } = request.resource;
  const { policy } = request.found;
  if (policy === undefined || container === null) return false;
  const values = valuesOf(request, permission);
  return hasStatement(policy, effect, { principals, permission, container, name, values });
}

function valuesOf({ conditionValues, found }: AccessRequest, permission: BucketPermission): ConditionValues {
  return (key) => {
    // A client must not meet a condition by adding a parameter that its request ignores.
    if (key === 's3:prefix' || key === 's3:delimiter')
      return permission.startsWith('s3:ListBucket') ? (conditionValues?.(key) ?? '') : undefined;
    if (!key.startsWith(TAG_KEY)) return conditionValues?.(key);
    return found.object?.attributes?.tags?.find((tag) => tag.key === key.slice(TAG_KEY.length))?.value;
  };
}
