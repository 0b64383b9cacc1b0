/** Totals over all volumes, from this node's registry. */
import type { SummaryView } from '../../api/admin.ts';
import type { Registry } from '../../registry/index.ts';
import { isListed } from './filters.ts';

export async function summarize(registry: Registry): Promise<SummaryView> {
  const { indexes } = registry;
  const affected = registry.byIds(indexes.byTrait.ids('lostWrites')).filter(isListed);
  const times = affected.flatMap(({ lostWrites }) => lostWrites?.noticedAt ?? []);
  return {
    ...indexes.totals(),
    lostWritesAt: times.sort().at(-1) ?? null,
    gcSuspended: registry.awaitsAdoption,
  };
}
