/** A restore of an earlier point in time must not undo the resets and the revocations in later runs. */
import type { TargetContext } from '../context.ts';
import { readIfIntact } from './catalog.ts';
import type { RestoreSource } from './source.ts';

/** Returns the accounts that were reset since that time, and the parts of each later backup, newest first. */
export async function readLaterObjects(
  sinceMs: number,
  { laterRuns = [], warnings }: RestoreSource,
  context: TargetContext,
) {
  const resetAccounts = new Set<string>();
  const laterParts: (readonly string[])[] = [];
  for (const { catalogId: id, parts: written } of laterRuns.toReversed()) {
    const catalog = await readIfIntact(id, context);
    if (catalog === null) warnings.push(`the catalog ${id} is unreadable, and may record the end of restored links`);
    const { resets = [], parts = [], at: startedAt } = catalog?.objects ?? {};
    for (const { account, at } of resets) if (Date.parse(at) >= sinceMs) resetAccounts.add(account);
    // A run whose objects have failed names those of an earlier one. What it has written itself is newer.
    if (written.length > 0 && !written.some((part) => parts.includes(part))) laterParts.push(written);
    if (startedAt !== undefined && Date.parse(startedAt) !== sinceMs) laterParts.push(parts);
  }
  return { resetAccounts: [...resetAccounts], laterParts };
}
