/** The one place where an object's record changes, together with all records that depend on it. */

import { assert, type Clock } from '../../base/index.ts';
import { accountEntry, accountOf, containerEntry, containerOf, snapshotReferenceEntry } from '../codec.ts';
import { updateCounts } from '../core/changes.ts';
import { accountKey, containerKey, type ObjectKey, objectKey, snapshotKey } from '../core/keys.ts';
import { isLocked } from '../core/locks.ts';
import { type DeletionLabel, deletionOf, withoutHistory } from '../core/moves.ts';
import type { AccountRecord, ContainerRecord, ObjectRecord } from '../core/records.ts';
import { isKept, nextNumber } from '../core/versions.ts';
import { objectEntry, objectOf } from '../object-codec.ts';
import { addToCount, enforceLimit } from './account-counts.ts';
import { unexpired, updateExpiryKeys } from './expiry.ts';
import { lockNewVersion } from './locks.ts';
import { reviveSource, unlinkVersion } from './move-links.ts';
import { OldVersions } from './old-versions.ts';
import type { PieceLists } from './piece-lists.ts';
import { enforceAccountQuota, enforceContainerQuota } from './quotas.ts';
import { endLinksOfEmptied } from './sharing/emptied-folders.ts';
import { endSharingOfObject } from './sharing/share-steps.ts';
import type { Step } from './step.ts';
import type { Tombstones } from './tombstones.ts';
import { bucketReadersField, deletionFields } from './trash/markers.ts';

const MARKER = {
  isMarker: true,
  upload: '',
  size: 0,
  blockBytes: 0,
  blocks: [],
  snapshot: null,
  etag: '',
  contentType: '',
  headers: {},
  deleteAt: null,
} as const;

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

/** Why an object is removed. The trash omits a moved one, and groups the others by their deletion. */
type Cause = 'move' | DeletionLabel | undefined;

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

/**
 * Null removes the object. A record with the same upload id changes only the metadata. Returns the newest version
 * afterwards: `after` with its number, a delete marker, or null.
 */
export function replaceObject(
  parts: ReplacementParts,
  step: Step,
  state: ObjectState,
  after: ObjectRecord | null,
  cause?: Cause,
): ObjectRecord | null {
  const { clock, lists } = parts;
  const { key, container, before } = state;
  assert(container !== null, 'an object is in a container');
  if (after !== null && after.upload === before?.upload) {
    setCurrent(clock, step, state, after);
    return after;
  }
  const stored = after && numbered(clock, step, state, lockNewVersion(step, container, after));
  setCurrent(clock, step, state, stored);
  if (stored !== null) {
    lists.hold(step, key.account, stored);
    if (stored.snapshot !== null) referToSnapshot(step, key.account, snapshotKey(stored.snapshot.id));
    enforceAccountQuota(step, key.account, readAccount(step, key.account, clock));
    enforceContainerQuota(step, key.account, key.container, container);
  }
  if (container.versioning !== undefined) return keepVersions(parts, step, state, stored, cause);
  if (before !== null) bury(parts, step, key, before);
  return stored;
}

/** Each object has its own hidden snapshot, which counts until the object's tombstone is purged. */
function referToSnapshot(step: Step, account: string, key: Uint8Array): void {
  step.put(snapshotReferenceEntry(key, account));
  addToCount(step, account, 'hiddenSnapshots', 1);
  enforceLimit(step, account, 'hiddenSnapshots');
}

function keepVersions(
  parts: ReplacementParts,
  step: Step,
  state: ObjectState,
  stored: ObjectRecord | null,
  cause: Cause,
) {
  const { key, container, before } = state;
  const old = new OldVersions(step, key);
  const deletion = stored === null && {
    ...deletionFields(step, state, old.get(old.history.marker), cause === 'move'),
    ...bucketReadersField(step, parts.clock, state),
    ...(typeof cause === 'object' && { deletion: deletionOf(cause, key.name) }),
  };
  const isEnabled = container?.versioning === 'enabled';
  if (before !== null && isKept(before, container)) old.add(before);
  else if (before !== null) bury(parts, step, key, before);
  // The new version is the `null` version, of which a name has only one.
  const superseded = isEnabled ? null : old.get('null');
  if (superseded !== null) {
    old.take(superseded);
    bury(parts, step, key, superseded);
  }
  // While versioning is suspended, a marker that hides nothing would only keep the container from being deleted.
  const needsMarker = stored === null && (isEnabled || old.history.count > 0);
  const marker = needsMarker
    ? { ...numbered(parts.clock, step, state, { ...MARKER, modifiedAtMs: parts.clock.wallMs() }), ...deletion }
    : null;
  if (marker !== null) old.add(marker);
  old.setNewestMarker(marker);
  return stored ?? marker;
}

/** Gives a new record its version. A copy arrives with the version and the links of its source. */
function numbered(clock: Clock, step: Step, { key, container }: ObjectState, record: ObjectRecord): ObjectRecord {
  const { version: _version, isVersioned: _isVersioned, writtenAtMs: _writtenAtMs, ...rest } = withoutHistory(record);
  const account = readAccount(step, key.account, clock);
  const version = nextNumber(account.lastVersion, step.epoch);
  step.put(accountEntry(accountKey(key.account), { ...account, lastVersion: version }));
  return { ...rest, version, ...(container?.versioning === 'enabled' && { isVersioned: true }) };
}

/** Changes the current object with its counts and expiry keys. The caller decides what becomes of the previous one. */
export function setCurrent(
  clock: Clock,
  step: Step,
  { key, container, object, before }: ObjectState,
  after: ObjectRecord | null,
) {
  assert(container !== null, 'an object is in a container');
  if (after === null) step.remove(objectKey(key));
  else step.put(objectEntry(objectKey(key), after.movedTo === undefined ? after : reviveSource(step, key, after)));
  if (before?.size !== after?.size) {
    const counted = updateCounts({ account: readAccount(step, key.account, clock), container }, before, after);
    step.put(accountEntry(accountKey(key.account), counted.account));
    step.put(containerEntry(containerKey(key.account, key.container), counted.container));
  }
  updateExpiryKeys(step, key, before, after);
  if (!container.hasShares || before === null) return;
  if (after === null) endLinksOfEmptied(step, clock, key);
  // An expired object has been deleted, even if its record is only replaced now.
  if (after === null || object === null) endSharingOfObject(step, clock, key);
}

/**
 * Every record that leaves for good passes here, so this is where object lock is enforced: the step ends with the
 * refusal `locked`. Otherwise the tombstone takes over the content, so the number of holders stays the same.
 */
export function bury(
  { clock, tombstones }: ReplacementParts,
  step: Step,
  key: ObjectKey,
  record: ObjectRecord,
  bypassesGovernance = false,
): void {
  if (isLocked(record.attributes, clock.wallMs(), bypassesGovernance)) step.refuseAtEnd('locked', () => true);
  if (record.isMarker) return;
  step.put(tombstones.entryFor(key, record));
  unlinkVersion(step, key, record);
}
