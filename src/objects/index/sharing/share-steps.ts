/** The parts of steps that change shares and links, together with all records that derive from them. */
import type { Clock } from '../../../base/index.ts';
import type { TableEntry } from '../../../mapper/index.ts';
import type { Refused } from '../../calls.ts';
import { accountOf, containerEntry, containerOf } from '../../codec.ts';
import {
  accountKey,
  audienceKey,
  containerKey,
  linkKey,
  type ObjectKey,
  objectKey,
  shareKey,
} from '../../core/keys.ts';
import type { Headers, ObjectRecord } from '../../core/records.ts';
import type { AccessFence, SharingChange } from '../../sharing/calls.ts';
import { beforeDeletion, isLive, withEnded, withoutEnded } from '../../sharing/ended.ts';
import { remainderOf } from '../../sharing/exposure.ts';
import {
  accessOf,
  admitsUsers,
  allMembersOf,
  audiencesOf,
  formatGrants,
  type Grant,
  isReservation,
  NO_GRANT,
  resolveGrants,
  SHARING_LIMITS,
} from '../../sharing/grants.ts';
import { isFolderLink, parseLink, republish } from '../../sharing/links.ts';
import {
  folderPrefix,
  isFolderMarker,
  isTooDeep,
  nearestShare,
  pathsAbove,
  type SharedPath,
} from '../../sharing/paths.ts';
import * as records from '../../sharing/records.ts';
import * as rules from '../../sharing/revocation.ts';
import { claimBucket } from '../buckets/bucket-steps.ts';
import { noteRevocation } from '../revocations.ts';
import type { Step } from '../step.ts';
import { afterDeletion, withoutEndedGrants } from './ended-access.ts';

const readPath = (step: Step, key: ObjectKey) => records.sharedPathOf(step.get(shareKey(key)));

const ownerHeaders = (step: Step, account: string) => accountOf(step.get(accountKey(account)))?.headers ?? {};

/** Whether the account's access was reset after the request had been authorized. */
export const isFenced = (step: Step, account: string, afterResetAtMs: AccessFence['afterResetAtMs']): boolean =>
  afterResetAtMs !== undefined && afterResetAtMs !== (accountOf(step.get(accountKey(account)))?.accessResetAtMs ?? 0);

/** `object` is the one that has the name after this step. The container must exist. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
export function changeSharing(
  step: Step,
  clock: Clock,
  key: ObjectKey,
  object: Pick<ObjectRecord, 'contentType'> | null,
  change: SharingChange,
): Refused | null {
  const { account, name } = key;
  if (isFenced(step, account, change.afterResetAtMs)) return { refused: 'revoked' };
  const before = readPath(step, key);
  if (change.expectedGrants !== undefined && change.expectedGrants !== formatGrants(before?.grants ?? []))
    return { refused: 'unmet' };
  const owner = { account, headers: ownerHeaders(step, account) };
  const requested = change.grants && resolveGrants(change.grants, owner, before?.grants ?? []);
  const isGuarded = step.supports('completeRevocations') && !change.isCopied;
  if (isGuarded && leavesInnerAccess(step, key, requested, change)) return { refused: 'access-remains' };
  const staysHidden = isGuarded && requested?.length === 0 && !change.allowsExposure;
  const grants = staysHidden ? rules.keepHidden(sharedNameAt(step, key), []) : (requested ?? before?.grants ?? []);
  const isFolder = object === null || isFolderMarker(object) || name.endsWith('/');
  if (change.link && isFolder && !isFolderLink(change.link))
    return { refused: object === null ? 'nothing-to-publish' : 'public-folder' };
  const present = before?.link ?? '';
  const link = change.link
    ? republish(present, change.link, change.clearsExpiry === true, clock.wallMs())
    : (change.link ?? present);
  if ((grants.length > 0 || isFolderLink(link)) && isTooDeep(name)) return { refused: 'sharing-limit' };
  const wasFolder = before !== null && before.grants.length > 0 && before.isFolder;
  const changed = { ...before, name, grants, link, isFolder: isFolder || wasFolder };
  // The new setting replaces the one that a restore would return.
  const after = withEnded(changed, {
    ...(change.grants && { grants: [] }),
    ...(change.link !== undefined && { link: '' }),
  });
  const count = storePath(step, clock, key, before, after);
  if (before === null && count > SHARING_LIMITS.paths) return { refused: 'sharing-limit' };
  if (!change.isCopied && present !== '' && link !== present) noteRevocation(step, clock, key, 'link');
  if (!change.isCopied && reducesAccess(step, key, before?.grants ?? [], grants))
    noteRevocation(step, clock, key, 'share');
  // Revoking must work on a full store.
  const isNewLink = link !== '' && parseLink(link)?.token !== parseLink(present)?.token;
  const isRevocation = before !== null && !isNewLink && grants.length <= before.grants.length;
  if (count > 0 && !(isRevocation && grants.every((grant) => isCovered(grant, before.grants)))) step.grow();
  // Grantees in other accounts reach the container over S3 only through its claim.
  return change.grants?.some(({ text }) => text !== NO_GRANT.text) ? claimBucket(step, key) : null;
}

/** A step cannot change all paths inside a folder, so it refuses a revocation that would miss one. */
function leavesInnerAccess(step: Step, key: ObjectKey, grants: readonly Grant[] | undefined, change: SharingChange) {
  if (change.isPartOfRevocation) return false;
  const headers = ownerHeaders(step, key.account);
  const target = { name: key.name, find: (name: string) => readPath(step, { ...key, name }) };
  if (grants !== undefined && !grants.some(admitsUsers)) step.need(shareKeysOf(key));
  const endsLinks = change.link === '' && isFolderLink(target.find(key.name)?.link ?? '');
  const revocation = { ...rules.revocationByChange(target, grants, change, headers), endsLinks, hides: false };
  const matches = (entry: TableEntry) => {
    const path = records.sharedPathOf(entry)!;
    return path.name !== key.name && rules.givesRevoked(path, revocation, headers);
  };
  const prefix = shareKey({ ...key, name: folderPrefix(key.name) });
  return rules.revokesAny(revocation) && step.hasAny({ prefix, removed: shareKey(key), matches });
}

/** A new share hides its path from those above it. */
function reducesAccess(step: Step, key: ObjectKey, before: readonly Grant[], after: readonly Grant[]): boolean {
  if (before.length === 0) return after.length > 0 && isOpenFromAbove(step, key);
  return !before.every((grant) => isCovered(grant, after));
}

function isCovered({ access, audience }: Grant, grants: readonly Grant[]): boolean {
  const covered = accessOf(grants, [audience, '*']);
  return !admitsUsers({ audience }) || covered === 'write' || covered === access;
}

/** Ends the link of a deleted object, and the share that was made for it. A folder outlives its marker. */
export function endSharingOfObject(step: Step, clock: Clock, key: ObjectKey): void {
  const before = readPath(step, key);
  if (before === null) return;
  // Without this share the one above would apply, and a deletion must not grant access.
  const stays = before.isFolder || isOpenFromAbove(step, key);
  const link = isFolderLink(before.link) ? before.link : '';
  storePath(step, clock, key, before, afterDeletion(step, key, before, { link, grants: stays ? before.grants : [] }));
  if (!stays || before.isFolder || !step.supports('completeRevocations')) return;
  // The object has expired if another one has its name already. An older version may still take the name.
  if (step.get(objectKey(key)) !== null) endShare(step, clock, key);
  else step.changeAtEnd(() => step.get(objectKey(key)) === null && endShare(step, clock, key));
}

/**
 * Ends the share of a path without objects, and returns whether it had one. A later file there stays hidden from whom
 * the share excluded.
 */
export function endShare(step: Step, clock: Clock, key: ObjectKey): boolean {
  const before = readPath(step, key);
  if (before === null || !isEndable(before)) return false;
  step.need(shareKeysOf(key));
  const find = (name: string) => {
    const path = readPath(step, { ...key, name });
    return path && beforeDeletion(path);
  };
  const grants = remainderOf({ ...key, find }, before.grants);
  storePath(step, clock, key, before, afterDeletion(step, key, before, { grants }));
  return true;
}

export const isEndable = ({ grants }: SharedPath): boolean => grants.some(admitsUsers) && !grants.some(isReservation);

export function removeAudience(step: Step, clock: Clock, key: ObjectKey, audience: string): void {
  const before = readPath(step, key);
  if (before === null) return;
  const rest = withoutEndedGrants(before, (grant) => records.ENDED + grant.audience === audience);
  if (rest !== before) storePath(step, clock, key, before, rest);
  if (!before.grants.some((grant) => grant.audience === audience)) return;
  const grants = before.grants.filter((grant) => grant.audience !== audience);
  if (grants.length === 0 && isOpenFromAbove(step, key)) grants.push(NO_GRANT);
  storePath(step, clock, key, before, { ...before, grants });
}

export function removeLink(step: Step, clock: Clock, key: ObjectKey, isDue: (link: string) => boolean): void {
  const before = readPath(step, key);
  if (before?.link && isDue(before.link)) storePath(step, clock, key, before, { ...before, link: '' });
}

export function removePath(step: Step, clock: Clock, key: ObjectKey): void {
  const before = readPath(step, key);
  if (before !== null) storePath(step, clock, key, before, withoutEnded({ ...before, grants: [], link: '' }));
}

/** `writer` is `ACCOUNT:USER`. */
export function isWritableByShare(step: Step, key: ObjectKey, writer: string, needsOwnShare: boolean): boolean {
  const [account = '', user = ''] = writer.split(':');
  const share = nearestShare(key.name, sharedNameAt(step, key).find);
  const reader = { account, user, ...(needsOwnShare && { needsOwnShare }) };
  return accessOf(share?.grants ?? [], audiencesOf(reader, ownerHeaders(step, key.account))) === 'write';
}

/** Keeps an audience entry for each member of the account's groups. */
export function indexGroups(step: Step, clock: Clock, account: string, before: Headers, after: Headers): void {
  const place = { account, container: records.IN_GROUP };
  const [previous, members] = [allMembersOf(before), allMembersOf(after)];
  for (const member of previous) if (!members.has(member)) step.remove(audienceKey(member, place));
  for (const member of members)
    if (!previous.has(member))
      step.put(records.audienceEntry(member, place, { count: 1, modifiedAtMs: clock.wallMs() }));
}

function sharedNameAt(step: Step, key: ObjectKey): rules.SharedName {
  step.need(shareKeysOf(key));
  return { name: key.name, find: (name) => readPath(step, { ...key, name }) };
}

const isOpenFromAbove = (step: Step, key: ObjectKey): boolean => rules.isOpenFromAbove(sharedNameAt(step, key));

/** Returns the number of the container's shared paths. A path that has nothing left is removed. */
export function storePath(
  step: Step,
  clock: Clock,
  key: ObjectKey,
  before: SharedPath | null,
  path: SharedPath,
): number {
  const after = isLive(path) || path.ended !== undefined ? path : null;
  if (before === null && after === null) return 0;
  const modifiedAtMs = clock.wallMs();
  const [previous, counted] = [records.countedAudiences(before), records.countedAudiences(after)];
  const audiences = [...new Set([...previous, ...counted])];
  step.need([records.tallyKey(key), ...audiences.map((audience) => audienceKey(audience, key))]);
  for (const audience of audiences) {
    const stored = records.tallyOf(step.get(audienceKey(audience, key)))?.count ?? 0;
    const count = stored + Number(counted.has(audience)) - Number(previous.has(audience));
    if (count > 0) step.put(records.audienceEntry(audience, key, { count, modifiedAtMs }));
    else step.remove(audienceKey(audience, key));
  }
  if (after === null) step.remove(shareKey(key));
  else step.put(records.sharedPathEntry(key, after));
  if (before?.link && before.link !== path.link) step.remove(linkKey(before.link));
  if (path.link !== '' && before?.link !== path.link) step.put(records.linkEntry(path.link, key));
  const tally = records.tallyOf(step.get(records.tallyKey(key))) ?? { count: 0, revision: 0 };
  const count = tally.count + Number(after !== null) - Number(before !== null);
  if (count > 0) step.put(records.tallyEntry(key, { count, modifiedAtMs, revision: tally.revision + 1 }));
  else step.remove(records.tallyKey(key));
  markContainer(step, key, count > 0);
  return count;
}

function markContainer(step: Step, { account, container }: ObjectKey, isShared: boolean): void {
  const key = containerKey(account, container);
  const stored = containerOf(step.get(key));
  if (stored === null || (stored.hasShares ?? false) === isShared) return;
  const { hasShares: _, ...record } = stored;
  step.put(containerEntry(key, isShared ? { ...record, hasShares: true } : record));
}

/** Nearest first. */
export const shareKeysOf = (key: ObjectKey): Uint8Array[] =>
  pathsAbove(key.name).map((name) => shareKey({ ...key, name }));
