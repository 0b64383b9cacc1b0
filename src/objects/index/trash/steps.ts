/** The steps that set a retention, undelete and purge. Each name has a step of its own. */
import { ArchipelagoError } from '../../../base/index.ts';
import type { Attempt, Refused, Request } from '../../calls.ts';
import { containerEntry, containerOf } from '../../codec.ts';
import { mergeAttributes } from '../../core/attributes.ts';
import { configurationKey, containerKey } from '../../core/keys.ts';
import { isLocked } from '../../core/locks.ts';
import type { ContainerName } from '../../sharing/records.ts';
import type { PurgeResult, Undeletion } from '../../trash/calls.ts';
import { decodeRetention, encodeRetention } from '../../trash/retention.ts';
import { historyKey, versionKey } from '../../version-codec.ts';
import { changeConfiguration, readConfiguration } from '../buckets/bucket-steps.ts';
import type { ObjectService } from '../object-service.ts';
import { OldVersions } from '../old-versions.ts';
import { partOf } from '../receipts.ts';
import { bury, readObject, setCurrent } from '../replace-object.ts';
import type { Step } from '../step.ts';
import { lostShare, shareKeysOf } from './markers.ts';
import { isPurgeable } from './scans.ts';

export function changeRetention(
  { steps }: ObjectService,
  { retentionMs, isConfirmed, ...place }: Request<'changeRetention'>,
  attempt: Attempt | null,
): Promise<Refused | null> {
  const key = containerKey(place.account, place.container);
  return steps.run<Refused | null>(attempt, [key, configurationKey('lifecycleTrash', place)], (step) => {
    const before = containerOf(step.get(key));
    if (before === null) return { refused: 'no-container' };
    // Versioning stays enabled: after a suspension, an upload would replace a `null` version in the trash.
    if (retentionMs === null) return changeConfiguration(step, { ...place, kind: 'lifecycleTrash', text: null });
    if (before.versions && !isConfirmed && retentionMs < (retentionOf(step, place) ?? Number.POSITIVE_INFINITY))
      return { refused: 'needs-confirmation' };
    step.put(containerEntry(key, { ...before, versioning: 'enabled' }));
    return changeConfiguration(step, { ...place, kind: 'lifecycleTrash', text: encodeRetention(retentionMs) });
  });
}

/** Swift clients create `BUCKET_segments` unasked, and delete the data of a large object there. */
export function inheritRetention(step: Step, place: ContainerName): void {
  const container = /^(.+)_segments$/s.exec(place.container)?.[1];
  const retentionMs = container === undefined ? null : retentionOf(step, { ...place, container });
  if (retentionMs === null) return;
  const key = containerKey(place.account, place.container);
  step.put(containerEntry(key, { ...containerOf(step.get(key))!, versioning: 'enabled' }));
  changeConfiguration(step, { ...place, kind: 'lifecycleTrash', text: encodeRetention(retentionMs) });
}

function retentionOf(step: Step, place: ContainerName): number | null {
  try {
    const stored = readConfiguration(step, { ...place, kind: 'lifecycleTrash' });
    return stored && decodeRetention(stored.text);
  } catch (error) {
    // A lost retention deletes nothing, and the user must be able to replace it.
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return null;
    throw error;
  }
}

/** Needs neither quota nor free space. See `version-removal.ts` for why the scanned predecessor is still valid. */
export function undelete(
  service: ObjectService,
  { targets, mayExpose, ...place }: Request<'undelete'>,
  attempt: Attempt | null,
): Promise<boolean[]> {
  const undeleteOne = ({ name, version, markers, insertions }: Undeletion, index: number) => {
    const key = { ...place, name };
    const keys = [historyKey(key), ...[version, ...markers].map((number) => versionKey(key, number))];
    return service.onObject(key, partOf(attempt, index), keys, (step, { before }) => {
      const old = new OldVersions(step, key);
      const [record, { history }] = [old.get(version), old];
      if (before !== null || record === null) return false;
      if (history.marker !== markers[0] || (history.insertions ?? 0) !== insertions) return false;
      const deletion = mayExpose ? null : old.get(history.marker);
      const shareKeys = deletion?.sharedPath === undefined ? [] : shareKeysOf(key);
      step.need(shareKeys);
      const shares = shareKeys.map((each) => step.get(each));
      if (lostShare(key, deletion ?? {}, shares) !== null) return false;
      for (const each of [...markers.flatMap((number) => old.get(number) ?? []), record]) old.take(each);
      // Like a copy of the version, the object is not public and does not expire.
      const { attributes, pausedDeleteAt: _, ...rest } = record;
      const restored = { ...rest, deleteAt: null, ...mergeAttributes(attributes, { isPublic: null }) };
      setCurrent(service.clock, step, readObject(step, key, service.clock), restored);
      return true;
    });
  };
  return Promise.all(targets.map(undeleteOne));
}

/** The targets of one name must be adjacent. No version ever becomes current here. */
export async function purgeVersions(
  service: ObjectService,
  request: Request<'purgeVersions'>,
  attempt: Attempt | null,
): Promise<PurgeResult[]> {
  const { account, container, targets } = request;
  const groups = Map.groupBy(targets, ({ name }) => name);
  const results = Array.from(groups, ([name, versions], index) => {
    const key = { account, container, name };
    const keys = [historyKey(key), ...versions.map(({ version }) => versionKey(key, version))];
    return service.onObject(key, partOf(attempt, index), keys, (step, { before }) => {
      const old = new OldVersions(step, key);
      const isSpared = !isPurgeable(before ?? old.get(old.history.marker), request);
      return versions.map(({ version }): PurgeResult => {
        const record = old.get(version);
        if (isSpared || record === null || (version === old.history.marker && old.history.count > 1)) return null;
        if (isLocked(record.attributes, service.clock.wallMs())) return 'locked';
        old.take(record);
        bury(service, step, key, record);
        return record.isMarker ? null : record.size;
      });
    });
  });
  return (await Promise.all(results)).flat();
}
