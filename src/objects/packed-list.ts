/**
 * Listings between the owner of the object index and a gateway. Records are sent in their stored form and the gateway
 * decodes them, because the owner and any forwarding node share their event loop with volume I/O.
 */
import { ArchipelagoError } from '../base/index.ts';
import type { ByteString } from '../mapper/index.ts';
import { LISTED_AT_ONCE, type ListedContainer, type ListedObject, type PackedList } from './calls.ts';
import { containerOf, listedContainer } from './codec.ts';
import type { ListQuery, Subdirectory } from './core/listing.ts';
import { listedHeaders, listedObject } from './object-codec.ts';

/** An eighth of a full listing fits into a response even if every record has the largest size. */
const PARTS = 8;

export interface StoredRow {
  readonly name: string;
  readonly record: ByteString;
}

export function packList(rows: readonly (StoredRow | Subdirectory)[]): PackedList {
  const records = rows.map((row) => ('subdir' in row ? '' : row.record));
  return {
    names: rows.map((row) => ('subdir' in row ? row.subdir : row.name)),
    lengths: records.map(({ length }) => length),
    records: btoa(records.join('')),
  };
}

/**
 * Calls `list` once, or for several parts if it fails with `conflict`: the records are too large for one response
 * between nodes.
 */
export async function listInParts(
  query: ListQuery,
  list: (part: ListQuery) => Promise<PackedList>,
): Promise<PackedList> {
  try {
    return await list(query);
  } catch (error) {
    if (query.limit <= 1 || ArchipelagoError.from(error, 'listing').code !== 'conflict') throw error;
  }
  const whole = Math.min(query.limit, LISTED_AT_ONCE);
  const parts: PackedList[] = [];
  for (let left = whole, { marker } = query; left > 0; ) {
    const limit = Math.min(left, Math.ceil(whole / PARTS));
    const part = await listInParts({ ...query, limit, marker }, list);
    parts.push(part);
    left = part.names.length < limit ? 0 : left - limit;
    marker = part.names.at(-1) ?? marker;
  }
  return {
    names: parts.flatMap(({ names }) => names),
    lengths: parts.flatMap(({ lengths }) => lengths),
    records: Buffer.concat(parts.map(({ records }) => Buffer.from(records, 'base64'))).toString('base64'),
  };
}

export const containersIn = (list: PackedList): (ListedContainer | Subdirectory)[] => unpack(list, listedContainer);
export const objectsIn = (list: PackedList): (ListedObject | Subdirectory)[] => unpack(list, listedObject);
export const headersIn = (list: PackedList) => unpack(list, listedHeaders);

/** For a listing of containers without a delimiter. */
export function containerRecordsIn(list: PackedList) {
  const rows = unpack(list, (name, bytes, start, end) => {
    const entry = { key: Uint8Array.of(), value: bytes.subarray(start, end), blocks: [] };
    return { name, record: containerOf(entry)! };
  });
  return rows.filter((row) => 'name' in row);
}

function unpack<Row>(
  { names, lengths, records }: PackedList,
  rowOf: (name: string, bytes: Buffer, start: number, end: number) => Row,
): (Row | Subdirectory)[] {
  const bytes = Buffer.from(records, 'base64');
  let end = 0;
  return names.map((name, place) => {
    const start = end;
    end += lengths[place]!;
    return start === end ? { subdir: name } : rowOf(name, bytes, start, end);
  });
}
