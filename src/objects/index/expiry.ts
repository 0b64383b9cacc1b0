import { bareEntry } from '../codec.ts';
import { expiryKey, type ObjectKey } from '../core/keys.ts';
import type { ObjectRecord } from '../core/records.ts';
import type { Step } from './step.ts';

/** Returns null for an object that has expired but has not been removed yet. */
export function unexpired(object: ObjectRecord | null, wallMs: number): ObjectRecord | null {
  return object === null || object.deleteAt === null || object.deleteAt * 1000 > wallMs ? object : null;
}

/** Adds to a step the changes of expiry keys when `after` replaces `before`. */
export function updateExpiryKeys(step: Step, key: ObjectKey, before: ObjectRecord | null, after: ObjectRecord | null) {
  const [was, is] = [before?.deleteAt ?? null, after?.deleteAt ?? null];
  if (was !== null && was !== is) step.remove(expiryKey(was, key));
  if (is !== null && is !== was) step.put(bareEntry(expiryKey(is, key)));
}
