/**
 * Reads the versions of a bucket while clients change it, by name and newest first. A version may move between the
 * objects and the old versions at any time, so the objects are read both before and after each page of old versions.
 */
import { ArchipelagoError } from '../../base/index.ts';
import { type ByteString, type TableEntry, toByteString, toText } from '../../mapper/index.ts';
import type { IndexCaller } from '../calls.ts';
import { objectsOf } from '../core/keys.ts';
import type { ObjectRecord } from '../core/records.ts';
import { numberOf } from '../core/versions.ts';
import { objectOf } from '../object-codec.ts';
import { sortKeyOf, VERSIONS } from '../version-codec.ts';
import type { BucketIdentity } from './calls.ts';
import { pagesBetween, readPage } from './entries.ts';

export interface ScannedVersion {
  readonly name: string;
  /** The problem, if the record is damaged. */
  readonly record: ObjectRecord | string;
  readonly isLatest: boolean;
}

/** By `NAME 0 SORT-KEY`, the end of the key that a version has or would have as an old version. */
type Positions = [position: ByteString, record: ObjectRecord | string, wasCurrent: boolean][];

const nameIn = (position: ByteString): ByteString => position.split('\0', 1)[0]!;

/** Reads all names, or only one. Ends early if the bucket is deleted. */
export async function* scanVersions(
  index: IndexCaller,
  bucket: BucketIdentity,
  only?: string,
): AsyncGenerator<ScannedVersion> {
  let previous: ByteString = '';
  let hasNullVersion = false;
  for await (const page of scanPages(index, bucket, only)) {
    page.sort(([a, , isFirst], [b, , isSecond]) => (a === b ? Number(isSecond) - Number(isFirst) : a < b ? -1 : 1));
    for (const [position, record, wasCurrent] of page) {
      if (position === previous) continue;
      const isNewest = nameIn(position) !== nameIn(previous);
      const isIntact = typeof record !== 'string';
      const isNullVersion = isIntact && !record.isVersioned;
      previous = position;
      if (isNewest) hasNullVersion = false;
      // A newer `null` version has replaced this one during the scan.
      if (isNullVersion && hasNullVersion) continue;
      hasNullVersion ||= isNullVersion;
      const isLatest = isNewest && (wasCurrent || (isIntact && record.isMarker === true));
      yield { name: toText(nameIn(position)), record, isLatest };
    }
  }
}

async function* scanPages(index: IndexCaller, bucket: BucketIdentity, only?: string): AsyncGenerator<Positions> {
  const objects = toByteString(objectsOf(bucket.account, bucket.container));
  const versions = toByteString(VERSIONS) + objects.slice(1);
  const decode = (entries: readonly TableEntry[]) => positionsOf(entries, objects.length);
  const first = toByteString(Buffer.from(only ?? ''));
  // UTF-8 has no byte 0xff.
  const last = only === undefined ? '\xff' : `${first}\x01`;
  for (let from = first; from < last; ) {
    const page = await readPage(index, objects + from, objects + last);
    const before = decode(page.entries);
    const to = page.end.slice(objects.length).replace(/\0.*/s, '\x01');
    const record = await findBucket(index, bucket);
    if (record === null) return;
    if (record.versioning === undefined) {
      yield before;
      from = to;
    }
    while (from < to) {
      const old = await readPage(index, versions + from, versions + to);
      const [start, end] = [from, old.end.slice(versions.length)];
      const found = [...before, ...decode(old.entries)];
      for await (const after of pagesBetween(index, objects + nameIn(start), objects + end))
        found.push(...decode(after));
      if ((await findBucket(index, bucket)) === null) return;
      yield found.filter(([position]) => position >= start && position < end);
      from = end;
    }
  }
}

/** Must follow each read: the entries of a later bucket with this name may have another policy or tenant. */
export async function findBucket(index: IndexCaller, { account, container, createdAtMs, tenancy }: BucketIdentity) {
  const found = await index('look', { account, container, name: null });
  return found.container?.createdAtMs === createdAtMs && (found.account?.tenancy ?? 0) === tenancy
    ? found.container
    : null;
}

function positionsOf(entries: readonly TableEntry[], scopeLength: number): Positions {
  const records = entries.filter(({ key }) => key.at(-1) !== 0);
  return records.map((entry) => {
    const rest = toByteString(entry.key).slice(scopeLength);
    const wasCurrent = entry.key[0] !== VERSIONS[0];
    try {
      const record = objectOf(entry)!;
      return [wasCurrent ? `${rest}\0${sortKeyOf(numberOf(record))}` : rest, record, wasCurrent];
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      return [wasCurrent ? `${rest}\0` : rest, error.message, wasCurrent];
    }
  });
}
