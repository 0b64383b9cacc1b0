/**
 * A list on its way from the owner of a table to a gateway. The records travel as they are stored, and the gateway reads them: the owner shares its event
 * loop with guests, and so does a node that passes the list on.
 */
import type { ByteString } from '../mapper/index.ts';
import type { ListedContainer, ListedObject, PackedList } from './calls.ts';
import { listedContainer, listedObject } from './codec.ts';
import type { Subdirectory } from './core/listing.ts';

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

export const containersIn = (list: PackedList): (ListedContainer | Subdirectory)[] => unpack(list, listedContainer);
export const objectsIn = (list: PackedList): (ListedObject | Subdirectory)[] => unpack(list, listedObject);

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
