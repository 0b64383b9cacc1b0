/** The keys and the stored form of old versions. Their records are those of objects. */
import type { TableEntry } from '../mapper/index.ts';
import { type ObjectKey, objectKey } from './core/keys.ts';
import type { ObjectRecord } from './core/records.ts';
import { objectOf } from './object-codec.ts';
import { recordCodec } from './record-codec.ts';

export const VERSIONS = Buffer.from('v');
const DIGITS = 16;

/** A summary of the old versions of one name, which spares a step the scan. It exists while there are any. */
export interface VersionHistory {
  readonly count: number;
  /** The number of the delete marker that is the newest version, or 0. */
  readonly marker: number;
  /** The number of the `null` version if it is among the old versions, or 0. */
  readonly nullVersion: number;
  /** How many versions restores have added. Only they add one below the newest. */
  readonly insertions?: number;
}

export const NO_HISTORY: VersionHistory = { count: 0, marker: 0, nullVersion: 0 };

const histories = recordCodec<VersionHistory>('version history', {
  count: { id: 1, type: 'double' },
  marker: { id: 2, type: 'double' },
  nullVersion: { id: 3, type: 'double' },
  insertions: { id: 4, type: 'double' },
});

/** The last part of a version's key. Newer versions sort first. */
export const sortKeyOf = (number: number): string => String(Number.MAX_SAFE_INTEGER - number).padStart(DIGITS, '0');

export const versionKey = (place: ObjectKey, number: number): Uint8Array => keyOf(place, sortKeyOf(number));

/** It is also the key prefix of the name's versions. */
export const historyKey = (place: ObjectKey): Uint8Array => keyOf(place, '');

/** Returns null for a history, whose key ends with the separator. */
export function oldVersionOf(entry: TableEntry | null): ObjectRecord | null {
  return entry?.key.at(-1) === 0 ? null : objectOf(entry);
}

export function historyOf(entry: TableEntry | null): VersionHistory {
  if (entry === null) return NO_HISTORY;
  const { count, marker, nullVersion, insertions } = histories.decode(entry.value);
  return { count, marker, nullVersion, ...(insertions && { insertions }) };
}

export function historyEntry(key: Uint8Array, history: VersionHistory): TableEntry {
  return { key, value: histories.encode(history), blocks: [] };
}

function keyOf(place: ObjectKey, last: string): Uint8Array {
  return Buffer.concat([VERSIONS, objectKey(place).subarray(1), Buffer.from(`\0${last}`)]);
}
