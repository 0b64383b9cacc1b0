/** The steps that restore accounts, buckets and shares. Neither quotas nor the limits of accounts apply. */
import { ArchipelagoError } from '../../../base/index.ts';
import type { BucketIdentity } from '../../backup/calls.ts';
import { configurationEntry, LOST, revisionOf } from '../../buckets/records.ts';
import type { Request } from '../../calls.ts';
import { accountEntry, accountOf, containerEntry, containerOf } from '../../codec.ts';
import { headersProblem } from '../../core/headers.ts';
import { accountKey, bucketKey, containerKey, linkKey, shareKey } from '../../core/keys.ts';
import type { ConfigurationKind, ContainerRecord } from '../../core/records.ts';
import { exceedsGroupLimits, SHARING_LIMITS } from '../../sharing/grants.ts';
import { parseLink } from '../../sharing/links.ts';
import { type ContainerName, sharedPathOf, tallyKey, tallyOf } from '../../sharing/records.ts';
import { deletesByAge } from '../../trash/retention.ts';
import { changeConfiguration, claimName } from '../buckets/bucket-steps.ts';
import type { ObjectService } from '../object-service.ts';
import { objectKeys, readAccount, readObject } from '../replace-object.ts';
import { indexGroups, isFenced, storePath } from '../sharing/share-steps.ts';
import type { Step } from '../step.ts';

export const bucketKeys = ({ account, container }: ContainerName) => [
  accountKey(account),
  containerKey(account, container),
];

/** Throws unless the bucket is still the one whose owner and policy the restore has checked. */
export function expectBucket(
  step: Step,
  { account, container, createdAtMs, tenancy }: BucketIdentity,
): ContainerRecord {
  const record = containerOf(step.get(containerKey(account, container)));
  if (record?.createdAtMs === createdAtMs && (accountOf(step.get(accountKey(account)))?.tenancy ?? 0) === tenancy)
    return record;
  throw new ArchipelagoError('conflict', `bucket /${account}/${container} was deleted during its restore`, {
    hint: 'repeat the restore',
  });
}

export function restoreAccount({ steps, clock }: ObjectService, { account, settings }: Request<'restoreAccount'>) {
  const key = accountKey(account);
  return steps.run(null, [key], (step) => {
    const before = accountOf(step.get(key));
    const present = before?.headers ?? {};
    const merged = { ...settings.headers, ...present };
    const fits = headersProblem(merged) === null && !exceedsGroupLimits(merged);
    const headers = fits ? merged : present;
    indexGroups(step, clock, account, present, headers);
    step.grow();
    step.put(accountEntry(key, { containers: 0, objects: 0, bytes: 0, ...settings, ...before, headers }));
    return fits;
  });
}

export function restoreBucket({ steps, clock }: ObjectService, request: Request<'restoreBucket'>): Promise<null> {
  const { account, container } = request;
  return steps.run(null, [...bucketKeys(request), bucketKey(container)], (step) => {
    const before = containerOf(step.get(containerKey(account, container)));
    const owner = readAccount(step, account, clock);
    // Uploads during the restore must get higher numbers than the versions that are still to come.
    const lastVersion = Math.max(owner.lastVersion ?? 0, request.lastVersion);
    const containers = owner.containers + Number(before === null);
    step.put(accountEntry(accountKey(account), { ...owner, lastVersion, containers }));
    if (before === null) createBucket(step, request);
    return null;
  });
}

export function completeBucket({ steps }: ObjectService, { bucket, ...request }: Request<'completeBucket'>) {
  const { account, container } = bucket;
  return steps.run(null, bucketKeys(bucket), (step) => {
    const before = expectBucket(step, bucket);
    const headers = { ...request.headers, ...before.headers };
    const fits = headersProblem(headers) === null;
    step.grow();
    if (fits) step.put(containerEntry(containerKey(account, container), { ...before, headers }));
    if (request.policy !== null && (before.configurations?.policy ?? null) === request.replaces)
      changeConfiguration(step, { account, container, kind: 'policy', text: request.policy });
    return fits;
  });
}

function createBucket(step: Step, { account, container, ...request }: Request<'restoreBucket'>): void {
  const { hasClaim, ...settings } = request.settings;
  const configurations: Partial<Record<ConfigurationKind, string>> = {};
  for (const [kind, text] of Object.entries(request.configurations) as [ConfigurationKind, string | null][]) {
    const stored = text === null ? LOST : { revision: revisionOf(text), text };
    step.put(configurationEntry({ account, container, kind }, stored));
    // The revision of a lost configuration must match no stored one.
    configurations[kind] = stored.revision || 'lost';
  }
  const pause = deletesByAge(configurations) && { deletionPauses: 1 };
  const record = { ...settings, objects: 0, bytes: 0, configurations, ...pause };
  step.grow();
  step.put(
    containerEntry(
      containerKey(account, container),
      hasClaim ? claimName(step, { account, container }, record) : record,
    ),
  );
}

export async function restoreShare(service: ObjectService, { bucket, path, afterResetAtMs }: Request<'restoreShare'>) {
  const { steps, clock } = service;
  const wanted = parseLink(path.link);
  // The link may have moved to another path, and have another expiry there.
  const isUnused = wanted !== null && (await service.findLink(wanted)) === null;
  const key = { account: bucket.account, container: bucket.container, name: path.name };
  return steps.run(null, [...objectKeys(key), shareKey(key), tallyKey(key), linkKey(path.link)], (step) => {
    expectBucket(step, bucket);
    const before = sharedPathOf(step.get(shareKey(key)));
    if (before === null && (tallyOf(step.get(tallyKey(key)))?.count ?? 0) >= SHARING_LIMITS.pathsInFlight) return null;
    const mayLink =
      isUnused &&
      step.get(linkKey(path.link)) === null &&
      !isFenced(step, key.account, afterResetAtMs) &&
      (wanted.isFolder || readObject(step, key, clock).object !== null);
    const link = before?.link || (mayLink ? path.link : '');
    step.grow();
    const { hasLostMarker: _, ...belowLevel } = path;
    const restored = step.supports('completeRevocations') ? path : belowLevel;
    storePath(step, clock, key, before, { ...(before?.grants.length ? before : restored), link });
    return { hasLink: link === path.link };
  });
}
