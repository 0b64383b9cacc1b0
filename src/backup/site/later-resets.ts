/** A restore of an earlier point in time must not undo an `account reset` that a later catalog records. */
import type { TargetContext } from '../context.ts';
import { readIfIntact } from './catalog.ts';
import type { RestoreSource } from './source.ts';

/** An account keeps the time of its last reset, so the newest intact catalog suffices. */
export async function accountsResetSince(
  sinceMs: number,
  { laterCatalogIds = [], warnings }: RestoreSource,
  context: TargetContext,
): Promise<string[]> {
  for (const id of laterCatalogIds.toReversed()) {
    const catalog = await readIfIntact(id, context);
    if (catalog === null) warnings.push(`the catalog ${id} is unreadable, and may record the end of restored links`);
    else if (catalog.objects !== null)
      return (catalog.objects.resets ?? []).flatMap(({ account, at }) => (Date.parse(at) >= sinceMs ? account : []));
  }
  return [];
}
