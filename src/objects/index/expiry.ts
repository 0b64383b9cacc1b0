/** Objects with an expiry time, which is in wall-clock seconds. Each has an expiry key, and those sort by time. */
import type { Table, TableEntry } from '../../mapper/index.ts';
import { bareEntry } from '../codec.ts';
import { EXPIRIES, expiriesFrom, expiryKey, type ObjectKey } from '../core/keys.ts';
import type { ObjectRecord } from '../core/records.ts';

/** Returns null for an object that has expired but has not been removed yet. */
export function unexpired(object: ObjectRecord | null, wallMs: number): ObjectRecord | null {
  return object === null || object.deleteAt === null || object.deleteAt * 1000 > wallMs ? object : null;
}

/** Adds to a step the changes of expiry keys when `after` replaces `before`. */
export function updateExpiryKeys(
  place: ObjectKey,
  [before, after]: readonly (ObjectRecord | null)[],
  step: { put: TableEntry[]; remove: Uint8Array[] },
): void {
  const [was, is] = [before?.deleteAt ?? null, after?.deleteAt ?? null];
  if (was !== null && was !== is) step.remove.push(expiryKey(was, place));
  if (is !== null && is !== was) step.put.push(bareEntry(expiryKey(is, place)));
}

export const dueExpiries = (table: Table, wallMs: number, limit: number) =>
  table.scan({ from: EXPIRIES, to: expiriesFrom(Math.floor(wallMs / 1000) + 1), limit });
