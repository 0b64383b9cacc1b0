/** The counts of an account and a container, which change in the same atomic step as their objects. */
import { assert } from '../../base/index.ts';
import type { AccountRecord, ContainerRecord, ObjectRecord } from './records.ts';

export interface CountedRecords {
  readonly account: AccountRecord;
  readonly container: ContainerRecord;
}

/** Returns the counts after `after` has replaced `before`. */
export function updateCounts(
  { account, container }: CountedRecords,
  before: ObjectRecord | null,
  after: ObjectRecord | null,
): CountedRecords {
  const objects = Number(after !== null) - Number(before !== null);
  const bytes = (after?.size ?? 0) - (before?.size ?? 0);
  const changed = <Record extends AccountRecord | ContainerRecord>(record: Record): Record => {
    const counts = { objects: record.objects + objects, bytes: record.bytes + bytes };
    assert(counts.objects >= 0 && counts.bytes >= 0, 'what is counted was counted before');
    return { ...record, ...counts };
  };
  return { account: changed(account), container: changed(container) };
}
