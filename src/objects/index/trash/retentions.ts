/**
 * How long a bucket keeps old versions. Swift clients store the data of large objects in `BUCKET_segments`, which they
 * create unasked, and delete it there together with its manifest.
 *
 * Invariant: `BUCKET_segments` keeps old versions at least as long as `BUCKET`. Earlier releases and restores from a
 * backup do not ensure that, so each step on a segment establishes it first.
 */
import { ArchipelagoError } from '../../../base/index.ts';
import { configurationEntry, revisionOf } from '../../buckets/records.ts';
import type { Refused, Request } from '../../calls.ts';
import { containerEntry, containerOf } from '../../codec.ts';
import { configurationKey, containerKey } from '../../core/keys.ts';
import { manifestBucketOf, segmentBucketOf } from '../../core/manifests.ts';
import type { ContainerRecord } from '../../core/records.ts';
import type { ContainerName } from '../../sharing/records.ts';
import { decodeRetention, encodeRetention } from '../../trash/retention.ts';
import { servesTrash, withImpliedVersioning, withRequestedVersioning } from '../../trash/versioning-status.ts';
import { readConfiguration } from '../buckets/bucket-steps.ts';
import type { Step } from '../step.ts';

const UNLIMITED = Number.POSITIVE_INFINITY;

const keyOf = ({ account, container }: ContainerName) => containerKey(account, container);
const recordOf = (step: Step, place: ContainerName) => containerOf(step.get(keyOf(place)));
const segmentsOf = ({ account, container }: ContainerName) => ({ account, container: segmentBucketOf(container) });

function manifestsOf({ account, container }: ContainerName): ContainerName | null {
  const bucket = manifestBucketOf(container);
  return bucket === null ? null : { account, container: bucket };
}

/** Returns the keys that `followManifests` reads. An ordinary bucket has none. */
export function followedKeys(place: ContainerName): Uint8Array[] {
  const manifests = manifestsOf(place);
  if (manifests === null) return [];
  return [keyOf(manifests), configurationKey('lifecycleTrash', manifests), configurationKey('lifecycleTrash', place)];
}

export function setRetention(step: Step, request: Request<'changeRetention'>): Refused | null {
  const { account, container, retentionMs, isConfirmed } = request;
  const place = { account, container };
  const before = recordOf(step, place);
  if (before === null) return { refused: 'no-container' };
  // Versioning stays enabled: after a suspension, an upload would replace a `null` version in the trash.
  if (retentionMs === null && before.configurations?.lifecycleTrash === undefined) return null;
  const wantedMs = retentionMs ?? UNLIMITED;
  refuseLessThanManifests(step, place, wantedMs);
  const places = [place, ...(isInStep(step, place) ? [segmentsOf(place)] : [])];
  const losesVersions = (each: ContainerName) => recordOf(step, each)!.versions && wantedMs < retentionOf(step, each);
  if (!isConfirmed && places.some(losesVersions)) return { refused: 'needs-confirmation' };
  const key = configurationKey('lifecycleTrash', place);
  const storedBytes = () => step.get(key)?.value.byteLength ?? 0;
  const bytesBefore = storedBytes();
  for (const each of places) keepFor(step, each, wantedMs);
  if (storedBytes() > bytesBefore) step.grow();
  followManifests(step, segmentsOf(place));
  return null;
}

/** Completes the step in which a client has enabled or suspended the versioning of a bucket. */
export function followVersioning(step: Step, place: ContainerName, before: ContainerRecord | null): void {
  const [record, segments] = [recordOf(step, place)!, segmentsOf(place)];
  step.put(containerEntry(keyOf(place), withRequestedVersioning(record)));
  if (record.versioning === 'enabled') {
    followManifests(step, segments);
    return;
  }
  refuseLessThanManifests(step, place, 0);
  const own = before?.versioning === 'enabled' ? recordOf(step, segments) : null;
  if (own?.versioning !== 'enabled' || own.lock || own.configurations?.lifecycleTrash) return;
  step.put(containerEntry(keyOf(segments), withRequestedVersioning({ ...own, versioning: 'suspended' })));
}

/** Establishes the invariant if `place` holds segments. It never shortens the life of a version. */
export function followManifests(step: Step, place: ContainerName): void {
  const manifests = manifestsOf(place);
  const record = manifests && recordOf(step, place);
  if (manifests === null || record === null) return;
  const wantedMs = keptMs(step, manifests);
  if (keptMs(step, place) >= wantedMs) return;
  if (servesTrash(recordOf(step, manifests)!) || servesTrash(record))
    keepFor(step, place, record.versions ? Math.max(wantedMs, retentionOf(step, place)) : wantedMs);
  else step.put(containerEntry(keyOf(place), { ...record, versioning: 'enabled' }));
}

/** Whether the bucket has a bucket of segments with its own setting. A longer one is the user's own choice. */
function isInStep(step: Step, place: ContainerName): boolean {
  const segments = segmentsOf(place);
  return recordOf(step, segments) !== null && keptMs(step, segments) <= keptMs(step, place);
}

function refuseLessThanManifests(step: Step, place: ContainerName, wantedMs: number): void {
  const manifests = manifestsOf(place);
  if (manifests === null || wantedMs >= keptMs(step, manifests)) return;
  throw new ArchipelagoError(
    'invalid-argument',
    `${place.container} has the segments of ${manifests.container}, and must keep old versions as long. ` +
      `Change the trash or the versioning of ${manifests.container}, which applies to both.`,
  );
}

/** A full store does not refuse it, because it accompanies deletions. */
function keepFor(step: Step, place: ContainerName, retentionMs: number): void {
  const record = withImpliedVersioning(recordOf(step, place)!);
  const { lifecycleTrash: _, ...others } = record.configurations ?? {};
  if (retentionMs === UNLIMITED) {
    step.remove(configurationKey('lifecycleTrash', place));
    step.put(containerEntry(keyOf(place), { ...record, configurations: others }));
    return;
  }
  const text = encodeRetention(retentionMs);
  const revision = revisionOf(text);
  const { account, container } = place;
  step.put(configurationEntry({ account, container, kind: 'lifecycleTrash' }, { revision, text }));
  step.put(containerEntry(keyOf(place), { ...record, configurations: { ...others, lifecycleTrash: revision } }));
}

/** Returns how long a version stays that is replaced now: 0 without versioning. */
const keptMs = (step: Step, place: ContainerName): number =>
  recordOf(step, place)?.versioning === 'enabled' ? retentionOf(step, place) : 0;

function retentionOf(step: Step, { account, container }: ContainerName): number {
  try {
    const stored = readConfiguration(step, { account, container, kind: 'lifecycleTrash' });
    return (stored && decodeRetention(stored.text)) ?? UNLIMITED;
  } catch (error) {
    // A lost retention deletes nothing, and the user must be able to replace it.
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return UNLIMITED;
    throw error;
  }
}
