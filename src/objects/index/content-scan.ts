/** Lists the content of all objects, their older versions and unfinished uploads, for the scrub. */

import type { ArchipelagoError } from '../../base/index.ts';
import type { Table, TableEntry } from '../../mapper/index.ts';
import { next, placeOf, prefixEnd } from '../core/keys.ts';
import { idOf } from '../core/versions.ts';
import type { ScanCalls, ScannedContent, UnreadableContent } from '../data/scanned-content.ts';
import { isolate } from '../isolation.ts';
import { PARTS, parseUploadKey, partNumberOf, uploadKey } from '../multipart/records.ts';
import { objectOf } from '../object-codec.ts';
import { oldVersionOf, VERSIONS } from '../version-codec.ts';
import { unexpired } from './expiry.ts';

/** The key prefixes of parts, objects and older versions. Content that moves on during a scan is thus not missed. */
const KINDS = [PARTS, Buffer.from('o'), VERSIONS];

const positionOf = (key: Uint8Array): string => Buffer.from(key).toString('base64');

export const positionAfter = (position: string): string => positionOf(next(Buffer.from(position, 'base64')));

export async function scanContents(
  table: Pick<Table, 'get' | 'scan'>,
  wallMs: number,
  { from, limit, skipsDamage = false }: Parameters<ScanCalls['scanContents']>[0],
): ReturnType<ScanCalls['scanContents']> {
  const start = Buffer.from(from, 'base64');
  const [kind, following] = KINDS.filter((each) => start.compare(prefixEnd(each)) < 0);
  if (kind === undefined) return { contents: [], next: null };
  const unreadable: UnreadableContent[] = [];
  const onDamage = (key: Uint8Array, error: ArchipelagoError): null => {
    if (!skipsDamage) throw error;
    unreadable.push({ ...placeOf(key), position: positionOf(key), problem: error.message });
    return null;
  };
  const page = await table.scan({ from: start.compare(kind) < 0 ? kind : start, to: prefixEnd(kind), limit, onDamage });
  const nextKey = page.next ?? following;
  const nextPosition = nextKey === undefined ? null : positionOf(nextKey);
  if (kind === PARTS && page.entries.length + unreadable.length === 0)
    return scanContents(table, wallMs, { from: nextPosition!, limit, skipsDamage });
  const decoded = page.entries.map((entry) =>
    isolate(
      () => (kind === PARTS ? unfinishedPartOf(table, entry) : contentOf(entry, wallMs)),
      (error) => onDamage(entry.key, error),
    ),
  );
  const contents = (await Promise.all(decoded)).filter((content) => content !== null);
  return { contents, next: nextPosition, ...(unreadable.length > 0 && { unreadable }) };
}

function contentOf(entry: TableEntry, wallMs: number): ScannedContent | null {
  const isOld = entry.key[0] === VERSIONS[0];
  const record = isOld ? oldVersionOf(entry) : unexpired(objectOf(entry), wallMs);
  if (record === null || record.isMarker) return null;
  const version = isOld ? String(idOf(record)) : null;
  return { ...placeOf(entry.key), position: positionOf(entry.key), version, record: { ...record, headers: {} } };
}

/** The parts of an upload that has ended are garbage, or belong to its object. */
async function unfinishedPartOf(table: Pick<Table, 'get'>, entry: TableEntry): Promise<ScannedContent | null> {
  const { id, ...key } = parseUploadKey(entry.key);
  if ((await table.get(uploadKey({ ...key, id }))) === null) return null;
  const part = { id, number: partNumberOf(entry.key) };
  return { ...key, position: positionOf(entry.key), version: null, part, record: objectOf(entry)! };
}
