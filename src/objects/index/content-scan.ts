/** Lists the content of all objects, their older versions and unfinished uploads, for the scrub. */

import type { Table, TableEntry } from '../../mapper/index.ts';
import { next, prefixEnd } from '../core/keys.ts';
import { idOf } from '../core/versions.ts';
import type { ScanCalls, ScannedContent } from '../data/scanned-content.ts';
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
  { from, limit }: Parameters<ScanCalls['scanContents']>[0],
): ReturnType<ScanCalls['scanContents']> {
  const start = Buffer.from(from, 'base64');
  const [kind, following] = KINDS.filter((each) => start.compare(prefixEnd(each)) < 0);
  if (kind === undefined) return { contents: [], next: null };
  const page = await table.scan({ from: start.compare(kind) < 0 ? kind : start, to: prefixEnd(kind), limit });
  const nextKey = page.next ?? following;
  const nextPosition = nextKey === undefined ? null : positionOf(nextKey);
  if (kind === PARTS && page.entries.length === 0) return scanContents(table, wallMs, { from: nextPosition!, limit });
  if (kind === PARTS) return { contents: await unfinishedParts(table, page.entries), next: nextPosition };
  const contents = page.entries.flatMap((entry): ScannedContent[] => {
    const names = Buffer.from(entry.key.subarray(1)).toString().split('\0');
    const [account = '', container = '', name = '', number] = names;
    const record = number === undefined ? unexpired(objectOf(entry), wallMs) : oldVersionOf(entry);
    if (record === null || record.isMarker) return [];
    const version = number === undefined ? null : String(idOf(record));
    return [{ account, container, name, position: positionOf(entry.key), version, record: { ...record, headers: {} } }];
  });
  return { contents, next: nextPosition };
}

/** The parts of an upload that has ended are garbage, or belong to its object. */
async function unfinishedParts(table: Pick<Table, 'get'>, entries: readonly TableEntry[]): Promise<ScannedContent[]> {
  const parts = entries.map(async (entry): Promise<ScannedContent[]> => {
    const { id, ...key } = parseUploadKey(entry.key);
    if ((await table.get(uploadKey({ ...key, id }))) === null) return [];
    const part = { id, number: partNumberOf(entry.key) };
    return [{ ...key, position: positionOf(entry.key), version: null, part, record: objectOf(entry)! }];
  });
  return (await Promise.all(parts)).flat();
}
