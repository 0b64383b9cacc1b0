/** What becomes of an object, of what counts it, and of what lay there before: one step, or none. */
import { assert } from '../../base/index.ts';
import type { AccountRecord, ContainerRecord, ObjectRecord } from './records.ts';

export interface Counted {
  readonly account: AccountRecord;
  readonly container: ContainerRecord;
}

/** The counters once `after` has taken the place of `before`. */
export function recounted(
  { account, container }: Counted,
  before: ObjectRecord | null,
  after: ObjectRecord | null,
): Counted {
  const objects = Number(after !== null) - Number(before !== null);
  const bytes = (after?.size ?? 0) - (before?.size ?? 0);
  const changed = <Record extends AccountRecord | ContainerRecord>(record: Record): Record => {
    const counts = { objects: record.objects + objects, bytes: record.bytes + bytes };
    assert(counts.objects >= 0 && counts.bytes >= 0, 'what is counted was counted before');
    return { ...record, ...counts };
  };
  return { account: changed(account), container: changed(container) };
}
