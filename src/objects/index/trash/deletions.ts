/**
 * Purges deleted files.
 *
 * The delete markers of a name divide its versions into *runs*. A run is the history of one file at that name, and the
 * marker above it is its *end*. A *deleted file* is a run whose end is a deletion, together with the runs that moves
 * have linked to it (`move-links.ts`). The newest run of a live file has no end, and its former runs end in moves.
 * A version is *shared* if it has a twin whose file is not deleted. It and the older versions of its run then have no
 * end either, and a purge turns their deletion back into the move to that twin.
 *
 * Invariant: a step purges a version only while its end and the deletion of its file both exist. Every way of restoring
 * removes one of these markers, or turns it into a move. An end stays as long as its run has a version, because that
 * run would otherwise join the next one.
 */
import type { Table, TableEntry } from '../../../mapper/index.ts';
import type { Attempt, Request } from '../../calls.ts';
import { next, type ObjectKey, placeOf } from '../../core/keys.ts';
import { isLocked } from '../../core/locks.ts';
import { isManifest } from '../../core/manifests.ts';
import { chargedBytes, isSameVersion } from '../../core/moves.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { numberOf } from '../../core/versions.ts';
import { objectOf } from '../../object-codec.ts';
import type { PurgeResult, PurgeTarget, TrashPage } from '../../trash/calls.ts';
import { historyKey, oldVersionOf, versionKey } from '../../version-codec.ts';
import { relinkTwin } from '../move-links.ts';
import type { ObjectService } from '../object-service.ts';
import { OldVersions } from '../old-versions.ts';
import { partOf } from '../receipts.ts';
import { bury } from '../replace-object.ts';
import { firstEntry } from '../scans.ts';
import { deletionIdOf, isDeletion, newestOf, PAGE_CHARACTERS, PAGE_ENTRIES, rangeOf } from './scans.ts';

type PurgeRequest = Request<'purgeableVersions'>;

/** Scans backwards, so that an interrupted purge leaves the last version of a file, and never an outdated one. */
export async function deletedRuns(table: Table, request: PurgeRequest): Promise<TrashPage<PurgeTarget>> {
  const { start, end, position, cursorOf } = rangeOf(request);
  const page = await table.scan({ from: start, to: position ?? end, limit: PAGE_ENTRIES, reverse: true });
  const rows: PurgeTarget[] = [];
  let [characters, to] = [0, page.next];
  for (const group of Map.groupBy(page.entries, ({ key }) => placeOf(key).name).values()) {
    const key = placeOf(group[0]!.key);
    const versions = group.flatMap((entry) => oldVersionOf(entry) ?? []);
    const above = versions.length === group.length ? await boundaryAbove(table, key, group.at(-1)!.key) : null;
    const ends = await endsOf(table, key, above === null ? versions : [...versions, above]);
    const wanted = versions.flatMap((version, index) => {
      const runEnd = ends[index];
      return runEnd && isWanted(request, runEnd, version, versions[index - 1]) ? { version, runEnd } : [];
    });
    // The rest of a run that stays would cost a search for its end on each page.
    const newest = versions.length === group.length ? versions.at(-1)! : null;
    if (newest !== null && !isBoundary(newest) && wanted.at(-1)?.version !== newest)
      to &&= lower(to, above === null ? historyKey(key) : next(versionKey(key, numberOf(above))));
    if (wanted.length === 0 || (request.formerRun === undefined && (await hasChanged(table, key, request)))) continue;
    for (const { version, runEnd } of wanted) {
      rows.push(await targetOf(table, key, version, runEnd));
      characters += JSON.stringify(rows.at(-1)).length;
      if (characters > PAGE_CHARACTERS) return { rows, next: cursorOf(versionKey(key, numberOf(version))) };
    }
  }
  return { rows, next: to !== null && Buffer.compare(to, start) > 0 ? cursorOf(to) : null };
}

/** The versions above such a one may have another end. */
const isBoundary = ({ isMarker, movedTo, twin }: ObjectRecord) => isMarker || (movedTo ?? twin) !== undefined;

const lower = (a: Uint8Array, b: Uint8Array) => (Buffer.compare(a, b) < 0 ? a : b);

const hasChanged = async (table: Table, key: ObjectKey, { horizon }: PurgeRequest) =>
  numberOf((await newestOf(table, key)) ?? {}) > horizon;

/** Returns the nearest newer version that is a marker, is shared, or is a source whose marker is gone. */
async function boundaryAbove(table: Table, key: ObjectKey, below: Uint8Array): Promise<ObjectRecord | null> {
  let source: ObjectRecord | null = null;
  for (let [to, limit]: [Uint8Array | null, number] = [below, 4]; to !== null; limit = PAGE_ENTRIES) {
    const page: { entries: readonly TableEntry[]; next: Uint8Array | null } = await table.scan({
      from: historyKey(key),
      to,
      limit,
      reverse: true,
    });
    for (const version of page.entries.flatMap((entry) => oldVersionOf(entry) ?? [])) {
      if (source !== null) return source.movedTo!.marker === numberOf(version) ? version : source;
      if (version.isMarker || (await isShared(table, key, version))) return version;
      if (version.movedTo !== undefined) source = version;
    }
    to = page.next;
  }
  return source;
}

/** Takes the versions from the oldest one. A marker is its own end. A source whose marker is gone leaves none. */
async function endsOf(table: Table, key: ObjectKey, versions: readonly ObjectRecord[]) {
  const ends: (ObjectRecord | null)[] = [];
  for (const version of versions.toReversed()) {
    const end = ends.at(-1) ?? null;
    const hasLostMarker = version.movedTo !== undefined && version.movedTo.marker !== end?.version;
    if (version.isMarker) ends.push(version);
    else ends.push(hasLostMarker || (await isShared(table, key, version)) ? null : end);
  }
  return ends.reverse();
}

async function isShared(table: Table, bucket: ObjectKey, { twin }: ObjectRecord): Promise<boolean> {
  if (twin === undefined) return false;
  const key = { ...bucket, name: twin.name };
  const end = await boundaryAbove(table, key, versionKey(key, twin.version));
  return end === null || !isDeletion(end);
}

function isWanted(request: PurgeRequest, end: ObjectRecord, version: ObjectRecord, below: ObjectRecord | undefined) {
  const { formerRun, deletionId, horizon } = request;
  if (formerRun !== undefined) return numberOf(end) === formerRun;
  if (numberOf(end) > horizon) return false;
  if (isDeletion(end) && (deletionId ?? deletionIdOf(end)) === deletionIdOf(end)) return true;
  // Any marker without a run may go. The step decides, because this page may lack the older versions.
  return version === end && (below === undefined || below.isMarker === true) && deletionId === undefined;
}

async function targetOf(table: Table, key: ObjectKey, record: ObjectRecord, end: ObjectRecord): Promise<PurgeTarget> {
  const { movedFrom } = record;
  const own = { name: key.name, version: numberOf(record) };
  const source =
    movedFrom && objectOf(await table.get(versionKey({ ...key, name: movedFrom.name }, movedFrom.version)));
  const isLinked = movedFrom && source?.movedTo && isSameVersion(source.movedTo, own);
  return {
    ...own,
    end: numberOf(end),
    ...(isLinked && { former: { name: movedFrom.name, version: source.movedTo!.marker } }),
    ...(isManifest(record) && { isManifest: true }),
  };
}

/** The targets of one name must be adjacent, from the oldest one. No version ever becomes current here. */
export async function purgeRuns(
  service: ObjectService,
  request: Request<'purgeVersions'>,
  attempt: Attempt | null,
): Promise<PurgeResult[]> {
  const { account, container, targets } = request;
  const results = Array.from(
    Map.groupBy(targets, ({ name }) => name),
    async ([name, own], index) => {
      const key = { account, container, name };
      const purged = await purgeVersionsOf(service, key, own, request, partOf(attempt, index));
      for (const [position, { version, end }] of own.entries())
        if (version === end) purged[position] = await removeEnd(service, key, version);
      return purged;
    },
  );
  return (await Promise.all(results)).flat();
}

function purgeVersionsOf(
  service: ObjectService,
  key: ObjectKey,
  targets: readonly PurgeTarget[],
  { deletion, horizon }: Request<'purgeVersions'>,
  attempt: Attempt | null,
): Promise<PurgeResult[]> {
  const numbers = new Set(targets.flatMap(({ version, end }) => [version, end!]));
  const keys = [historyKey(key), ...Array.from(numbers, (number) => versionKey(key, number))];
  if (deletion !== undefined) keys.push(versionKey({ ...key, name: deletion.name }, deletion.version));
  return service.onObject(key, attempt, keys, (step, { before }) => {
    const old = new OldVersions(step, key);
    const isUnchanged = deletion !== undefined || (before === null ? old.history.marker : numberOf(before)) <= horizon;
    return targets.map(({ version, end }): PurgeResult => {
      const [record, runEnd] = [old.get(version), old.get(end!)];
      const marker = deletion ? new OldVersions(step, { ...key, name: deletion.name }).get(deletion.version) : runEnd;
      if (record === null || record.isMarker || !isUnchanged) return null;
      if (runEnd === null || marker === null || !isDeletion(marker)) return null;
      if (isLocked(record.attributes, service.clock.wallMs())) return 'locked';
      old.take(record);
      bury(service, step, key, record);
      return chargedBytes(record);
    });
  });
}

/** Versions are only added at the newest end, so a marker without a run never gets one, except from a backup. */
async function removeEnd(service: ObjectService, key: ObjectKey, number: number): Promise<PurgeResult> {
  const below = oldVersionOf(await firstEntry(service.options.table, historyKey(key), versionKey(key, number - 1)));
  if (below?.twin !== undefined) return returnToTwin(service, key, numberOf(below), number);
  if (below !== null && !below.isMarker) return null;
  return service.onObject(key, null, [historyKey(key), versionKey(key, number)], (step) => {
    const old = new OldVersions(step, key);
    const marker = old.get(number);
    // The newest marker hides the older runs.
    if (marker !== null && (number !== old.history.marker || old.history.count === 1)) old.take(marker);
    return null;
  });
}

/** The deleted copy leaves the trash and the quota, and its versions stay as the history of its twin. */
function returnToTwin(service: ObjectService, key: ObjectKey, version: number, end: number): Promise<PurgeResult> {
  return service.onObject(key, null, [versionKey(key, version), versionKey(key, end)], (step) => {
    const old = new OldVersions(step, key);
    const [source, marker] = [old.get(version), old.get(end)];
    if (source === null || marker === null || !isDeletion(marker) || !relinkTwin(step, key, source, end)) return null;
    return chargedBytes(source) - chargedBytes(old.get(version)!);
  });
}
