/** The steps that change accounts and containers. */

import { assert, type Clock } from '../../base/index.ts';
import { revokedByHeaders } from '../auth/acl.ts';
import type { Refused, Request } from '../calls.ts';
import { accountEntry, containerEntry, containerOf } from '../codec.ts';
import { withClass } from '../core/classes.ts';
import { hasGrown, headersProblem, mergeHeaders } from '../core/headers.ts';
import { accountKey, containerKey } from '../core/keys.ts';
import { changeQuota } from '../core/quotas.ts';
import type { ContainerRecord } from '../core/records.ts';
import { CANNED_ACL_HEADER } from '../policy/canned-acls.ts';
import { exceedsGroupLimits } from '../sharing/grants.ts';
import { enforceLimit } from './account-counts.ts';
import { claimBucket, claimName, isTaken, releaseBucket } from './buckets/bucket-steps.ts';
import { UploadsRemain } from './multipart/upload-steps.ts';
import { readAccount } from './replace-object.ts';
import { withRevocations, withRevocationsOf } from './revocations.ts';
import { indexGroups, isFenced } from './sharing/share-steps.ts';
import type { Step } from './step.ts';
import { followManifests, followVersioning } from './trash/retentions.ts';

export function changeAccount(
  step: Step,
  clock: Clock,
  { account, headers, quota, revokes, afterResetAtMs, expected = {} }: Request<'changeAccount'>,
): Refused | null {
  if (isFenced(step, account, afterResetAtMs)) return { refused: 'revoked' };
  const before = readAccount(step, account, clock);
  if (Object.entries(expected).some(([name, value]) => (before.headers[name] ?? '') !== value))
    return { refused: 'unmet' };
  const after = {
    ...before,
    headers: mergeHeaders(before.headers, headers),
    ...(quota && { quota: changeQuota(before.quota ?? {}, quota) }),
  };
  if (headersProblem(after.headers) !== null) return { refused: 'too-many-headers' };
  if (exceedsGroupLimits(after.headers)) return { refused: 'sharing-limit' };
  indexGroups(step, clock, account, before.headers, after.headers);
  if (step.get(accountKey(account)) === null || hasGrown(before.headers, after.headers)) step.grow();
  const revoked = revokes ? revokedByHeaders(before.headers, after.headers) : [];
  step.put(accountEntry(accountKey(account), withRevocations(clock, after, revoked)));
  return null;
}

export function changeContainer(
  step: Step,
  clock: Clock,
  {
    account,
    container,
    headers,
    mayCreate,
    isBucket,
    recordsSuspension,
    isVersioning,
    lock,
    afterResetAtMs,
    isCopied,
    class: className,
  }: Request<'changeContainer'>,
): Refused | { isNew: boolean } {
  if (isFenced(step, account, afterResetAtMs)) return { refused: 'revoked' };
  const key = containerKey(account, container);
  const before = containerOf(step.get(key));
  const isNew = before === null;
  if (isNew && !mayCreate) return { refused: 'no-container' };
  const place = { account, container };
  if (isBucket && !isNew) return claimBucket(step, place) ?? { isNew };
  if (isBucket && isTaken(step, place)) return { refused: 'name-taken' };
  const now = clock.wallMs();
  const after: ContainerRecord = {
    ...(before ?? { objects: 0, bytes: 0, createdAtMs: now }),
    headers: mergeHeaders(before?.headers ?? {}, headers),
    modifiedAtMs: isCopied && before ? before.modifiedAtMs : now,
    // A container that never had versions has nothing to suspend.
    ...(isVersioning !== undefined &&
      (isVersioning || recordsSuspension || before?.versioning) && {
        versioning: isVersioning ? 'enabled' : 'suspended',
      }),
    ...(lock && { lock }),
  };
  if (after.lock && after.versioning !== 'enabled') return { refused: 'lock-needs-versioning' };
  if (isVersioning === false && after.configurations?.lifecycleTrash) return { refused: 'trash-needs-versioning' };
  if (headersProblem(after.headers) !== null) return { refused: 'too-many-headers' };
  if (isNew || hasGrown(before.headers, after.headers)) step.grow();
  const wantsClaim =
    isBucket || headers['x-container-read'] || headers['x-container-write'] || headers[CANNED_ACL_HEADER];
  const revoked = isCopied ? [] : revokedByHeaders(before?.headers ?? {}, after.headers);
  const record = withRevocations(clock, withClass(after, className), revoked);
  step.put(containerEntry(key, wantsClaim ? claimName(step, place, record) : record));
  if (isNew) countContainer(step, clock, account, 1);
  if (isVersioning !== undefined && !isCopied) followVersioning(step, place, before);
  followManifests(step, place);
  return { isNew };
}

export function removeContainer(
  step: Step,
  clock: Clock,
  { account, container }: Request<'removeContainer'>,
): Refused | null {
  const key = containerKey(account, container);
  const before = containerOf(step.get(key));
  if (before === null) return { refused: 'no-container' };
  if (before.objects > 0 || before.versions) return { refused: 'not-empty' };
  if (before.uploads || before.postedBytes) throw new UploadsRemain();
  step.remove(key);
  releaseBucket(step, { account, container }, before);
  step.put(accountEntry(accountKey(account), withRevocationsOf(readAccount(step, account, clock), before)));
  countContainer(step, clock, account, -1);
  return null;
}

function countContainer(step: Step, clock: Clock, account: string, change: 1 | -1): void {
  const before = readAccount(step, account, clock);
  assert(before.containers + change >= 0, 'the account counts its container');
  step.put(accountEntry(accountKey(account), { ...before, containers: before.containers + change }));
  enforceLimit(step, account, 'containers');
}
