/** The steps that set a retention, undelete and purge. Each name has a step of its own. */
import type { Attempt, Refused, Request } from '../../calls.ts';
import { mergeAttributes } from '../../core/attributes.ts';
import { configurationKey, containerKey, type ObjectKey } from '../../core/keys.ts';
import { isLocked } from '../../core/locks.ts';
import { chargedBytes } from '../../core/moves.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { numberOf } from '../../core/versions.ts';
import { describesHidden } from '../../sharing/readers.ts';
import type { PurgeResult, UndeleteResult, Undeletion } from '../../trash/calls.ts';
import { historyKey, versionKey } from '../../version-codec.ts';
import { linkMove } from '../move-links.ts';
import type { ObjectService } from '../object-service.ts';
import { OldVersions } from '../old-versions.ts';
import { enforceAccountQuota, enforceContainerQuota } from '../quotas.ts';
import { partOf } from '../receipts.ts';
import { bury, objectKeys, readAccount, readObject, replaceObject, setCurrent } from '../replace-object.ts';
import { traceFile } from '../sharing/file-traces.ts';
import type { Step } from '../step.ts';
import { successorOf } from './relocations.ts';
import { restoreAccess } from './restored-access.ts';
import { setRetention } from './retentions.ts';
import { isDeletion, isPurgeable } from './scans.ts';

const UNSHARED = { returned: 0, isWidened: false };

export function changeRetention(
  { steps }: ObjectService,
  request: Request<'changeRetention'>,
  attempt: Attempt | null,
): Promise<Refused | null> {
  const keys = [containerKey(request.account, request.container), configurationKey('lifecycleTrash', request)];
  return steps.run(attempt, keys, (step) => setRetention(step, request));
}

/** Needs no quota, unless the version has moved. `version-removal.ts` explains why a scanned predecessor is valid. */
export function undelete(
  service: ObjectService,
  { targets, mayExpose, access, ...place }: Request<'undelete'>,
  attempt: Attempt | null,
): Promise<UndeleteResult[]> {
  const undeleteOne = async ({ name, version, markers, insertions, move }: Undeletion, index: number) => {
    const [key, to] = [
      { ...place, name },
      { ...place, name: move?.to ?? name },
    ];
    const numbers = [version, ...(move ? [move.marker] : markers)];
    const keys = [...objectKeys(key), historyKey(key), historyKey(to), ...numbers.map((each) => versionKey(key, each))];
    const trace = await traceFile(service.options.table, key, version);
    return service.onObject<UndeleteResult>(to, partOf(attempt, index), keys, (step, state) => {
      const old = new OldVersions(step, key);
      const [record, marker, { history }] = [old.get(version), old.get(numbers.at(-1)!), old];
      if (record === null || marker === null || (history.insertions ?? 0) !== insertions) return false;
      const isUnchanged = move
        ? state.object === null && state.container?.versioning === 'enabled' && isDeletion(marker)
        : state.before === null && history.marker === markers[0];
      if (!isUnchanged) return false;
      // Ended access belongs to the old name.
      const terms = { ...access, mayExpose, ...(to.name !== name && { rights: undefined }) };
      const isShared = state.container?.hasShares || describesHidden(marker.readers ?? '');
      const restored = isShared ? restoreAccess(step, service.clock, to, marker, terms, trace) : UNSHARED;
      if ('exposedBy' in restored) return restored;
      if (move) moveDeleted(service, step, key, record, move);
      else removeMarkers(service, step, key, record, markers);
      return restored;
    });
  };
  return Promise.all(targets.map(undeleteOne));
}

/** Like a copy of the version, the object is not public and does not expire. It needs no free space. */
function removeMarkers(
  { clock }: ObjectService,
  step: Step,
  key: ObjectKey,
  record: ObjectRecord,
  markers: readonly number[],
): void {
  const old = new OldVersions(step, key);
  for (const each of [...markers.flatMap((number) => old.get(number) ?? []), record]) old.take(each);
  const { attributes, pausedDeleteAt: _, ...rest } = record;
  const state = readObject(step, key, clock);
  setCurrent(clock, step, state, { ...rest, deleteAt: null, ...mergeAttributes(attributes, { isPublic: null }) });
  if (!record.isUncharged) return;
  enforceAccountQuota(step, key.account, readAccount(step, key.account, clock));
  enforceContainerQuota(step, key.account, key.container, state.container!);
}

/** The deletion becomes a move, so the file leaves the trash with its history. It must be no manifest or snapshot. */
function moveDeleted(
  service: ObjectService,
  step: Step,
  key: ObjectKey,
  record: ObjectRecord,
  { marker, to: name }: NonNullable<Undeletion['move']>,
): void {
  // A marker becomes a move only once.
  const successor = { ...successorOf(record, marker), modifiedAtMs: service.clock.wallMs() };
  const target = replaceObject(service, step, readObject(step, { ...key, name }, service.clock), successor);
  step.grow();
  linkMove(step, key, numberOf(record), marker, { name, version: numberOf(target!) });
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
        return record.isMarker ? null : chargedBytes(record);
      });
    });
  });
  return (await Promise.all(results)).flat();
}
