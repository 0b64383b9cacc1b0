/** Quotas are judged on the net change of a whole step, which makes them exact under any concurrency. */

import { accountOf, containerOf } from '../codec.ts';
import { accountKey, containerKey, type ObjectKey } from '../core/keys.ts';
import { containerQuota, exceedsQuota, MAX_ACCOUNT_BYTES, usageOf } from '../core/quotas.ts';
import type { AccountRecord, ContainerRecord, Quota } from '../core/records.ts';
import type { Step } from './step.ts';

/** Makes the step end with the refusal `over-quota` if it grows the account beyond its quota or `MAX_ACCOUNT_BYTES`. */
export function enforceAccountQuota(step: Step, account: string, record: AccountRecord): void {
  const { quota = {} } = record;
  // The rest of the step adds at most one object, of up to 4 PiB. Other accounts save the cost of the check.
  const isNearLimit = usageOf(record).bytes > MAX_ACCOUNT_BYTES / 2;
  enforce(step, accountKey(account), accountOf, isNearLimit ? { bytes: MAX_ACCOUNT_BYTES, ...quota } : quota);
}

export function enforceContainerQuota(step: Step, account: string, name: string, container: ContainerRecord): void {
  enforce(step, containerKey(account, name), containerOf, containerQuota(container));
}

/** Whether the account or the container has no room for another record. */
export function isFull(step: Step, { account, container }: Omit<ObjectKey, 'name'>): boolean {
  const [outer, inner] = [
    accountOf(step.get(accountKey(account))),
    containerOf(step.get(containerKey(account, container))),
  ];
  const isAtLimit = (record: AccountRecord | ContainerRecord | null, { objects }: Quota = {}) =>
    objects !== undefined && usageOf(record).objects >= objects;
  return isAtLimit(outer, outer?.quota) || (inner !== null && isAtLimit(inner, containerQuota(inner)));
}

function enforce(step: Step, key: Uint8Array, decode: typeof accountOf | typeof containerOf, quota: Quota): void {
  if ((quota.bytes ?? quota.objects) === undefined) return;
  step.refuseAtEnd('over-quota', () => {
    const record = decode(step.get(key));
    const { bytes, objects } = usageOf(record);
    // A concurrent commit may have taken the same posted blocks.
    const takenBytes = Math.min(step.takenPostedBytes, record?.postedBytes ?? 0);
    // Posted blocks give no right to exceed a quota that has been lowered since.
    const before = usageOf(decode(step.original(key)));
    const settled = { ...before, bytes: before.bytes - takenBytes - step.releasedBytes };
    return exceedsQuota(quota, settled, { bytes: bytes - takenBytes, objects });
  });
}
