/** The changes of a pending upload within a step, together with its charge to its target's account and container. */
import type { Clock } from '../../../base/index.ts';
import { accountEntry, accountOf, containerEntry, containerOf } from '../../codec.ts';
import { accountKey, containerKey, placeOf } from '../../core/keys.ts';
import { containerQuota, usageOf } from '../../core/quotas.ts';
import type { AccountRecord, ContainerRecord, Quota } from '../../core/records.ts';
import {
  chargeOf,
  hasRecord,
  keyOfTag,
  type PendingUpload,
  pendingEntry,
  pendingOf,
  tagOf,
} from '../../pending/records.ts';
import { addToCount } from '../account-counts.ts';
import type { Step } from '../step.ts';
import { TOMBSTONE_MS } from '../tombstones.ts';

/** How long an upload waits for its next request, and a block for an object. */
export const POSTED_MS = 24 * 3_600_000;

/** Returns the keys that the functions of this file read for an upload. */
export function pendingKeys(key: Uint8Array): [account: Uint8Array, container: Uint8Array, upload: Uint8Array] {
  const { account, container } = placeOf(key);
  return [accountKey(account), containerKey(account, container), key];
}

export const keysOfTags = (tags: readonly string[]): Uint8Array[] =>
  [...new Set(tags)].filter(hasRecord).flatMap((tag) => pendingKeys(keyOfTag(tag)));

/** Returns null if the upload has been committed or superseded, or has expired. */
export function readPending(step: Step, tag: string | undefined): PendingUpload | null {
  if (tag === undefined || !hasRecord(tag)) return null;
  const key = keyOfTag(tag);
  const upload = pendingOf(step.get(key));
  return upload !== null && tagOf(key, upload) === tag ? upload : null;
}

/** The one place where an upload's record changes. Null removes it. */
export function setPending(step: Step, key: Uint8Array, after: PendingUpload | null): void {
  const before = pendingOf(step.get(key));
  if (after !== null) step.put(pendingEntry(key, after));
  else if (before !== null) step.remove(key);
  const opened = Number(after?.state === 'open') - Number(before?.state === 'open');
  addToCount(step, placeOf(key).account, 'openUploads', opened);
  const addedBytes = chargeOf(after) - chargeOf(before);
  if (addedBytes === 0) return;
  const charge = ({ postedBytes = 0 }) => ({ postedBytes: Math.max(0, postedBytes + addedBytes) });
  const [outerKey, innerKey] = pendingKeys(key);
  const [account, container] = [accountOf(step.get(outerKey)), containerOf(step.get(innerKey))];
  if (account !== null) step.put(accountEntry(outerKey, { ...account, ...charge(account) }));
  if (container !== null) step.put(containerEntry(innerKey, { ...container, ...charge(container) }));
}

export function endPending(step: Step, clock: Clock, key: Uint8Array, state: 'over-quota' | 'aborted'): void {
  const upload = pendingOf(step.get(key));
  if (upload?.state === 'open') setPending(step, key, { ...upload, state, expiresAtMs: clock.wallMs() + TOMBSTONE_MS });
}

/** For the step of the commit, so that no other request finds both the upload and its object charged. */
export function completePending(step: Step, tag: string): void {
  const upload = readPending(step, tag);
  if (upload === null) return;
  step.releasedBytes = chargeOf(upload);
  setPending(step, keyOfTag(tag), null);
}

/** Counts a block whose payer the upload becomes, or with negative `bytes` ceases to be. */
export function addReceived(step: Step, tag: string | undefined, bytes: number): void {
  const upload = readPending(step, tag);
  if (upload?.state !== 'open') return;
  setPending(step, keyOfTag(tag!), { ...upload, receivedBytes: Math.max(0, upload.receivedBytes + bytes) });
}

/**
 * Whether the quotas of the upload's target admit `bytes` in place of its charge. `takenBytes` are the charges of other
 * payers that the upload would end.
 */
export function hasRoom(step: Step, key: Uint8Array, bytes: number, takenBytes = 0): boolean {
  if (bytes <= 0) return true;
  const [outerKey, innerKey] = pendingKeys(key);
  const [account, container] = [accountOf(step.get(outerKey)), containerOf(step.get(innerKey))];
  const releasedBytes = chargeOf(pendingOf(step.get(key))) + takenBytes;
  const fits = (record: AccountRecord | ContainerRecord | null, quota: Quota = {}) =>
    quota.bytes === undefined ||
    usageOf(record).bytes - Math.min(releasedBytes, record?.postedBytes ?? 0) + bytes <= quota.bytes;
  return container !== null && fits(account, account?.quota) && fits(container, containerQuota(container));
}
