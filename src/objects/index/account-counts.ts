/**
 * The counts that have a limit for each account. A record states whether it has been counted, so the removal of an
 * old, uncounted record leaves the count exact.
 */
import { accountEntry, accountOf } from '../codec.ts';
import { accountKey } from '../core/keys.ts';
import { type AccountCount, LIMIT_REFUSALS } from '../core/limits.ts';
import type { Step } from './step.ts';

/** The account must have a record. A damaged count must not prevent a removal; a repair corrects it. */
export function addToCount(step: Step, account: string, count: AccountCount, change: number): void {
  if (change === 0) return;
  const key = accountKey(account);
  const record = accountOf(step.get(key));
  if (record !== null) step.put(accountEntry(key, { ...record, [count]: Math.max(0, (record[count] ?? 0) + change) }));
}

/** Makes the step end with a refusal if it raises the count beyond its limit. */
export function enforceLimit(step: Step, account: string, count: AccountCount): void {
  const key = accountKey(account);
  step.refuseAtEnd(LIMIT_REFUSALS[count], () => {
    const [before = 0, after = 0] = [step.original(key), step.get(key)].map((entry) => accountOf(entry)?.[count]);
    return after > Math.max(before, step.limits[count]);
  });
}
