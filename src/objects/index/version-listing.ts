/**
 * Lists current objects together with old versions, by name and newest first. Each row has a position, which is the end
 * of the key that it has or would have as an old version: `NAME 0 SORT-KEY`.
 */
import { type ByteString, type ScanQuery, toByteString, toBytes, toText } from '../../mapper/index.ts';
import { LISTED_AT_ONCE, type ListedVersion, type Request, type VersionPage } from '../calls.ts';
import { objectsOf } from '../core/keys.ts';
import { Listing } from '../core/listing.ts';
import { numberOf } from '../core/versions.ts';
import { listedVersion } from '../object-codec.ts';
import { historyKey, historyOf, sortKeyOf, VERSIONS } from '../version-codec.ts';
import type { ObjectService } from './object-service.ts';

/** A page ends after this many characters of JSON, so that it fits into a response between nodes. */
const PAGE_CHARACTERS = 128 << 10;
/** Follows a name in a position that is beyond all of its versions. */
const PAST_VERSIONS = '\x01';

interface Range {
  readonly from: ByteString;
  readonly to: ByteString;
  readonly limit: number;
  readonly reverse: boolean;
}

interface Slice {
  readonly rows: (readonly [position: ByteString, row: ListedVersion])[];
  /** The position at which the scan continues. */
  readonly next: ByteString | null;
}

export async function listVersions(service: ObjectService, request: Request<'versions'>): Promise<VersionPage> {
  const { account, container, query } = request;
  const objects = toByteString(objectsOf(account, container));
  const marker = await markerOf(service, request);
  const limit = Math.min(query.limit, LISTED_AT_ONCE);
  const listing = new Listing<ListedVersion>(VERSIONS, { ...query, limit, marker });
  // A listing starts after a name, which here means after all of its versions.
  const after = query.reverse ? query.endMarker : marker === query.marker ? marker : '';
  const lowest = after === '' ? '' : toByteString(Buffer.from(after + PAST_VERSIONS));
  for (let scan = listing.next(); scan !== null; scan = listing.next()) {
    const { rows, next } = await scanBoth(service, objects, rangeOf(scan, lowest));
    listing.take(
      rows.map(([, row]) => row),
      next === null ? null : Buffer.concat([VERSIONS, toBytes(next)]),
    );
  }
  let characters = 0;
  const end = listing.found.findIndex((row) => {
    characters += JSON.stringify(row).length;
    return characters > PAGE_CHARACTERS;
  });
  const found = end === -1 ? listing.found : listing.found.slice(0, end + 1);
  const rows = found.map(async (row) => {
    if ('subdir' in row || !row.isMarker) return row;
    const history = historyOf(await service.options.table.get(historyKey({ account, container, name: row.name })));
    return { ...row, isLatest: history.marker === numberOf(row) };
  });
  return { rows: await Promise.all(rows), hasMore: end !== -1 || found.length === limit };
}

/** Returns the position after which the listing starts, or only a name to start after all of its versions. */
async function markerOf(service: ObjectService, request: Request<'versions'>): Promise<string> {
  const { account, container, query, versionMarker } = request;
  if (versionMarker === undefined) return query.marker;
  if (versionMarker !== 'null') return `${query.marker}\0${sortKeyOf(versionMarker)}`;
  const record = await service.findVersion({ account, container, name: query.marker, version: 'null' });
  if (record !== null) return `${query.marker}\0${sortKeyOf(numberOf(record))}`;
  // The `null` version has been deleted, so its position is unknown. Repeating rows is safer than skipping them.
  return query.marker + (query.reverse ? PAST_VERSIONS : '\0');
}

function rangeOf({ from, to, limit, reverse = false }: ScanQuery, lowest: ByteString): Range {
  const start = toByteString(from).slice(VERSIONS.length);
  // Without a prefix, the range ends beyond the scope. UTF-8 has no byte 0xff.
  const end = to[0] === VERSIONS[0] ? toByteString(to).slice(VERSIONS.length) : '\xff';
  return { from: start < lowest ? lowest : start, to: end, limit, reverse };
}

/**
 * A version may move between the two key ranges at any time. The objects are scanned before and after the old versions,
 * so that a move in either direction does not hide it.
 */
async function scanBoth(service: ObjectService, objects: ByteString, range: Range): Promise<Slice> {
  const { from, to, reverse } = range;
  if (from >= to) return { rows: [], next: null };
  const slices = [
    await scanObjects(service, objects, range, false),
    await scanOldVersions(service, toByteString(VERSIONS) + objects.slice(1), range),
    await scanObjects(service, objects, range, true),
  ];
  const ends = slices.flatMap(({ next }) => next ?? []).sort();
  const next = (reverse ? ends.at(-1) : ends[0]) ?? null;
  const [low, high] = reverse ? [next ?? from, to] : [from, next ?? to];
  const rows = [...new Map(slices.flatMap((slice) => slice.rows))]
    .filter(([position]) => position >= from && position >= low && position < high && position < to)
    .sort(([a], [b]) => (a < b ? -1 : 1));
  return { rows: reverse ? rows.reverse() : rows, next };
}

async function scanObjects(service: ObjectService, scope: ByteString, range: Range, isLatest: boolean): Promise<Slice> {
  const names = { ...range, from: nameIn(range.from), to: range.to.replace(/\0.*/s, '\0') };
  const { entries, next } = await scan(service, scope, names);
  const rows = entries.map(([name, value]) => {
    const row = rowOf(name, value, isLatest);
    return [`${name}\0${sortKeyOf(numberOf(row))}`, row] as const;
  });
  return { rows, next: next?.replace(/\0.*/s, PAST_VERSIONS) ?? null };
}

async function scanOldVersions(service: ObjectService, scope: ByteString, range: Range): Promise<Slice> {
  const { entries, next } = await scan(service, scope, range);
  const versions = entries.filter(([position]) => !position.endsWith('\0'));
  return { rows: versions.map(([position, value]) => [position, rowOf(nameIn(position), value, false)]), next };
}

/** Takes and returns keys without `scope`. */
async function scan({ options: { table } }: ObjectService, scope: ByteString, range: Range) {
  const [from, to] = [toBytes(scope + range.from), toBytes(scope + range.to)];
  const { entries, next } = await table.scanValues({ ...range, from, to });
  return {
    entries: entries.map(([key, value]) => [key.slice(scope.length), value] as const),
    next: next === null ? null : toByteString(next).slice(scope.length),
  };
}

const nameIn = (position: ByteString): ByteString => position.split('\0', 1)[0]!;

function rowOf(name: ByteString, value: ByteString, isLatest: boolean): ListedVersion {
  return { ...listedVersion(toText(name), Buffer.from(value, 'latin1')), isLatest };
}
