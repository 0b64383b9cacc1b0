/**
 * The steps that restore versions with their numbers and times. They only add records, except for older copies.
 * Quotas do not apply, and no version gets the bucket's default retention.
 */

import { hash } from 'node:crypto';
import { ArchipelagoError, assert, type Clock } from '../../../base/index.ts';
import type { BucketIdentity, NamedVersion, Placement } from '../../backup/calls.ts';
import type { Request } from '../../calls.ts';
import { accountEntry, containerEntry, containerOf, snapshotReferenceEntry } from '../../codec.ts';
import { accountKey, containerKey, listKey, type ObjectKey, objectKey, snapshotKey } from '../../core/keys.ts';
import { MANIFEST_HEADER } from '../../core/manifests.ts';
import { holderOf } from '../../core/pieces.ts';
import { MAX_ACCOUNT_BYTES, usageOf } from '../../core/quotas.ts';
import type { ObjectBlocks, ObjectRecord } from '../../core/records.ts';
import { hasId, idOf, nextNumber, numberOf } from '../../core/versions.ts';
import { objectOf } from '../../object-codec.ts';
import { deletesByAge } from '../../trash/retention.ts';
import { historyKey, historyOf, versionKey } from '../../version-codec.ts';
import { addToCount } from '../account-counts.ts';
import { newPieceKeys } from '../hash-index.ts';
import type { ObjectService } from '../object-service.ts';
import { OldVersions } from '../old-versions.ts';
import { readAccount, readObject, setCurrent } from '../replace-object.ts';
import type { Step } from '../step.ts';
import { type Displaced, displace, findDisplaced } from './older-copies.ts';
import { bucketKeys, expectBucket } from './settings.ts';

type Settings = NamedVersion['settings'];
type Absent = Extract<Placement, { state: 'absent' }>;
type PlacedVersion = NamedVersion & Absent;
type Content = ObjectBlocks & Pick<ObjectRecord, 'upload' | 'snapshot' | 'merkle'>;

const conflict = (problem: string): Placement => ({ state: 'conflict', problem });
const keyIn = ({ account, container }: BucketIdentity, { name }: NamedVersion) => ({ account, container, name });

export function placeVersions(service: ObjectService, { bucket, versions }: Request<'placeVersions'>) {
  return inStep(service, bucket, versions, [], (step) =>
    versions.map((each) => placeAmongCopies(service, step, keyIn(bucket, each), each, false).placement),
  );
}

export function restoreVersions(service: ObjectService, { bucket, versions }: Request<'restoreVersions'>) {
  const { account } = bucket;
  const keys = versions.flatMap(({ content: { list, pieces } }) =>
    list === undefined ? newPieceKeys(account, pieces) : [listKey(list)],
  );
  return inStep(service, bucket, versions, keys, (step) =>
    versions.map((version) => {
      const key = keyIn(bucket, version);
      const { placement, displaced } = placeAmongCopies(service, step, key, version, true);
      if (placement.state !== 'absent') return placement;
      const { upload, content } = version;
      if (!step.isOpen(content.generation))
        throw new ArchipelagoError(
          'conflict',
          'the restore was unresponsive for too long, and its blocks were released',
          {
            hint: 'repeat the restore',
          },
        );
      const accepted = service.commits.acceptContent(step, { ...content, account });
      if ('refused' in accepted)
        return conflict('an object with the same data was deleted meanwhile; repeat the restore');
      const merkle = content.merkle !== undefined && { merkle: content.merkle };
      const final = makeRoom(service, step, key, version, placement, displaced);
      const settings = isUndoneDeletion(version, final)
        ? { ...version.settings, isMoved: true as const }
        : version.settings;
      insert(
        service,
        step,
        key,
        { ...version, ...final, settings },
        { ...accepted, ...merkle, upload, snapshot: null },
      );
      return final;
    }),
  );
}

/**
 * The backup has the name as deleted, and this cluster has a newer version but not that marker. The user may have
 * restored the file, so the marker must not put its earlier versions into the trash. That of a move does not.
 */
function isUndoneDeletion({ settings, isLatest }: NamedVersion, placement: Absent): boolean {
  return settings.isMarker === true && isLatest && !placement.isLatest;
}

export async function restoreDisk(service: ObjectService, request: Request<'restoreDisk'>): Promise<Placement> {
  const { bucket, upload, snapshotId, settings } = request;
  const { snapshots } = service.options;
  const key = keyIn(bucket, request);
  const { id, root, sizeBytes: size, blockSizeBytes: blockBytes } = await snapshots.keep(snapshotId);
  const result = await inStep(service, bucket, [request], [], (step) => {
    if (size !== settings.size) return conflict(`its snapshot has ${size} instead of ${settings.size} bytes`);
    const { placement, displaced } = placeAmongCopies(service, step, key, request, true);
    if (placement.state !== 'absent') return placement;
    const content = { upload, size, blockBytes, blocks: [], snapshot: { id, root } };
    const final = makeRoom(service, step, key, request, placement, displaced);
    insert(service, step, key, { ...request, ...final }, content);
    step.put(snapshotReferenceEntry(snapshotKey(id), key.account));
    addToCount(step, key.account, 'hiddenSnapshots', 1);
    return final;
  }).catch(async (error: unknown) => {
    // After another failure the outcome is unknown, and the next owner cleans up.
    if (['no-space', 'conflict'].includes(ArchipelagoError.from(error, 'restoring').code)) await snapshots.drop([id]);
    throw error;
  });
  if (result.state !== 'absent') await snapshots.drop([id]);
  return result;
}

function inStep<Result>(
  { steps }: ObjectService,
  bucket: BucketIdentity,
  versions: readonly NamedVersion[],
  otherKeys: readonly Uint8Array[],
  decide: (step: Step) => Result,
): Promise<Result> {
  const names = versions.map((version) => keyIn(bucket, version));
  const histories = names.map(historyKey);
  const numbered = versions.map(({ settings }, each) => versionKey(names[each]!, numberOf(settings)));
  const keys = [...bucketKeys(bucket), ...names.map(objectKey), ...histories, ...numbered, ...otherKeys];
  return steps.run(null, keys, (step) => {
    expectBucket(step, bucket);
    const nullVersions = histories.map((key) => historyOf(step.get(key)).nullVersion);
    step.need(nullVersions.flatMap((number, each) => (number === 0 ? [] : [versionKey(names[each]!, number)])));
    return decide(step);
  });
}

/** Unless `isFinal`, it assumes that the newer versions of the name will be restored first. */
function placeAmongCopies(
  { clock }: ObjectService,
  step: Step,
  key: ObjectKey,
  version: NamedVersion,
  isFinal: boolean,
): { placement: Placement; displaced?: Displaced } {
  const displaced = findDisplaced(step, key, version, clock.wallMs());
  if (displaced === null) return { placement: place(step, key, version) };
  if (typeof displaced === 'string') return { placement: conflict(displaced) };
  if (isFinal && displaced.current !== null && !version.isLatest)
    return { placement: conflict('its older copy stays, because its newest version was not restored') };
  return { placement: { state: 'absent', isLatest: version.isLatest }, displaced };
}

/** Returns the placement without the displaced records. */
function makeRoom(
  service: ObjectService,
  step: Step,
  key: ObjectKey,
  version: NamedVersion,
  placement: Absent,
  displaced: Displaced | undefined,
): Absent {
  if (displaced === undefined) return placement;
  displace(service, step, key, displaced, version.settings.isMarker === true);
  if (displaced.current !== null) return placement;
  const final = place(step, key, version);
  assert(final.state === 'absent', 'no other record is in the way of the version');
  return final;
}

function place(step: Step, key: ObjectKey, { settings, isLatest, undelete }: NamedVersion): Placement {
  const old = new OldVersions(step, key);
  const current = objectOf(step.get(objectKey(key)));
  const number = numberOf(settings);
  const { marker, count } = old.history;
  const isCopy = undelete && current?.firstUpload === identityOfCopy(settings) && hasContent(current, settings);
  const isCurrent = current !== null && (isCopy || hasId(current, number) || hasId(current, idOf(settings)));
  const existing = isCurrent ? current : (old.get(number) ?? old.get(idOf(settings)));
  if (undelete && current === null && (existing !== null || marker > number))
    return { state: 'absent', isLatest: true, isCopy: true };
  if (existing !== null) {
    if (!hasContent(existing, settings))
      return conflict('the name has an object with other content; delete that, or restore this one under a new name');
    const { size, blockBytes, pieces, list, attributes } = existing;
    const isClosed = settings.attributes?.isPublic && !attributes?.isPublic && (isCopy || hasId(existing, number));
    return {
      state: 'present',
      isLatest: isCurrent || marker === numberOf(existing),
      content: { size, blockBytes, blocks: [], ...(pieces && { pieces }), ...(list && { list }) },
      holder: holderOf(isCurrent ? objectKey(key) : versionKey(key, numberOf(existing))),
      ...(isClosed && { privateVersion: numberOf(existing) }),
    };
  }
  if (number < (current === null ? marker : numberOf(current))) return { state: 'absent', isLatest: false };
  if (current !== null && settings.isMarker)
    return conflict('the backup has it as deleted, but a restore deletes nothing');
  if (current !== null) return conflict('the name has an older object, which this version would replace');
  return { state: 'absent', isLatest: isLatest || (settings.isMarker === true && (count === 0 || marker !== 0)) };
}

/** All dynamic manifests are empty, so their ETags are equal. */
function hasContent({ etag, size, headers }: ObjectRecord, settings: Settings): boolean {
  return (
    etag === settings.etag && size === settings.size && headers[MANIFEST_HEADER] === settings.headers[MANIFEST_HEADER]
  );
}

/** A repeated restore recognizes its copy by this. */
const identityOfCopy = (settings: Settings) =>
  hash('sha256', `${settings.firstUpload}/${numberOf(settings)}`, 'base64url');

function settingsOfCopy(
  clock: Clock,
  step: Step,
  { account }: ObjectKey,
  { writtenAtMs: _, ...settings }: Settings,
): Settings {
  return {
    ...settings,
    firstUpload: identityOfCopy(settings),
    version: nextNumber(readAccount(step, account, clock).lastVersion, step.epoch),
    // With suspended versioning, a `null` version would replace another one.
    isVersioned: true,
    // Lifecycle rules date the older versions by this time. A dynamic manifest's time limits what it may read.
    modifiedAtMs: MANIFEST_HEADER in settings.headers ? settings.modifiedAtMs : clock.wallMs(),
  };
}

function insert({ clock, lists }: ObjectService, step: Step, key: ObjectKey, version: PlacedVersion, content: Content) {
  const { isLatest, isCopy } = version;
  const settings = isCopy ? settingsOfCopy(clock, step, key, version.settings) : version.settings;
  const { deleteAt, isMarker } = settings;
  const record: ObjectRecord = {
    ...settings,
    ...(isMarker ? { upload: '', blockBytes: 0, blocks: [], snapshot: null } : content),
    deleteAt: null,
    ...(deleteAt !== null && { pausedDeleteAt: deleteAt }),
  };
  const state = readObject(step, key, clock);
  const old = new OldVersions(step, key);
  if (isLatest && !isMarker) setCurrent(clock, step, state, record);
  else old.insert(record);
  if (state.before === null && (isLatest || numberOf(record) > old.history.marker))
    old.setNewestMarker(isLatest && isMarker ? record : null);
  lists.hold(step, key.account, record);
  step.grow();
  const account = readAccount(step, key.account, clock);
  if (usageOf(account).bytes > MAX_ACCOUNT_BYTES)
    throw new ArchipelagoError('conflict', `the objects of account ${key.account} would reach the limit of 8 PiB`, {
      hint: 'delete some of them, or restore into another account',
    });
  if ((account.lastVersion ?? 0) < numberOf(record))
    step.put(accountEntry(accountKey(key.account), { ...account, lastVersion: numberOf(record) }));
  if (deleteAt !== null || deletesByAge(state.container?.configurations)) pauseDeletion(step, key);
}

function pauseDeletion(step: Step, { account, container }: ObjectKey): void {
  const key = containerKey(account, container);
  const record = containerOf(step.get(key))!;
  step.put(containerEntry(key, { ...record, deletionPauses: (record.deletionPauses ?? 0) + 1 }));
}
