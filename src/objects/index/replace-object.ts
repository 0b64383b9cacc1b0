/** The one place where an object's record changes, together with all records that depend on it. */

import { assert, type Clock } from '../../base/index.ts';
import { accountEntry, accountOf, bareEntry, containerEntry, containerOf } from '../codec.ts';
import { updateCounts } from '../core/changes.ts';
import { accountKey, containerKey, type ObjectKey, objectKey, snapshotKey } from '../core/keys.ts';
import type { AccountRecord, ContainerRecord, ObjectRecord } from '../core/records.ts';
import { objectEntry, objectOf } from '../object-codec.ts';
import { endSharingOfObject } from '../sharing/share-steps.ts';
import { unexpired, updateExpiryKeys } from './expiry.ts';
import type { PieceLists } from './piece-lists.ts';
import { enforceAccountQuota, enforceContainerQuota } from './quotas.ts';
import type { Step } from './step.ts';
import type { Tombstones } from './tombstones.ts';

/** The records of one name, as a step has read them. */
export interface ObjectState {
  readonly key: ObjectKey;
  readonly container: ContainerRecord | null;
  readonly object: ObjectRecord | null;
  /** Like `object`, but includes an expired object. */
  readonly before: ObjectRecord | null;
}

export interface ReplacementParts {
  readonly clock: Clock;
  readonly lists: PieceLists;
  readonly tombstones: Tombstones;
}

/** Returns the keys that `readObject` and `replaceObject` always read. */
export function objectKeys(key: ObjectKey): Uint8Array[] {
  return [accountKey(key.account), containerKey(key.account, key.container), objectKey(key)];
}

export function readObject(step: Step, key: ObjectKey, clock: Clock): ObjectState {
  const before = objectOf(step.get(objectKey(key)));
  const container = containerOf(step.get(containerKey(key.account, key.container)));
  return { key, container, before, object: unexpired(before, clock.wallMs()) };
}

/** An account gets its record with the first change that must be stored. */
export function readAccount(step: Step, account: string, clock: Clock): AccountRecord {
  const stored = accountOf(step.get(accountKey(account)));
  return stored ?? { containers: 0, objects: 0, bytes: 0, createdAtMs: clock.wallMs(), headers: {} };
}

/** Null removes the object. A record with the same upload id changes only the metadata. */
export function replaceObject(
  { clock, lists, tombstones }: ReplacementParts,
  step: Step,
  { key, container, object, before }: ObjectState,
  after: ObjectRecord | null,
): void {
  assert(container !== null, 'an object is in a container');
  if (after === null) step.remove(objectKey(key));
  else step.put(objectEntry(objectKey(key), after));
  if (before === null || after === null || before.size !== after.size) {
    const counted = updateCounts({ account: readAccount(step, key.account, clock), container }, before, after);
    step.put(accountEntry(accountKey(key.account), counted.account));
    step.put(containerEntry(containerKey(key.account, key.container), counted.container));
    if (after !== null) {
      enforceAccountQuota(step, key.account, counted.account);
      enforceContainerQuota(step, key.account, key.container, container);
    }
  }
  if (before?.upload !== after?.upload) {
    // The tombstone takes over the content, so the content's number of holders stays the same.
    if (before !== null) step.put(tombstones.entryFor(key, before));
    if (after !== null) lists.hold(step, key.account, after);
  }
  if (after?.snapshot && after.snapshot.id !== before?.snapshot?.id)
    step.put(bareEntry(snapshotKey(after.snapshot.id)));
  updateExpiryKeys(step, key, before, after);
  // An expired object has been deleted, even if its record is only replaced now.
  if (container.hasShares && before !== null && (after === null || object === null))
    endSharingOfObject(step, clock, key);
}
