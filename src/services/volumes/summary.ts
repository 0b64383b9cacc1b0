/** Totals over all volumes, from this node's registry. */
import type { SummaryView } from '../../api/admin.ts';
import { EXPORT_LABEL } from '../../base/index.ts';
import type { Registry } from '../../registry/index.ts';
import { isInternal, isListed } from './filters.ts';

export async function summarize(registry: Registry): Promise<SummaryView> {
  const { indexes } = registry;
  const affected = registry.byIds(indexes.byTrait.ids('lostWrites')).filter(isListed);
  const times = affected.flatMap(({ lostWrites }) => lostWrites?.noticedAt ?? []);
  const exports = indexes.byLabel(EXPORT_LABEL);
  const ids = new Set([...indexes.byTrait.ids('backup'), ...[...exports.keys()].flatMap((node) => exports.ids(node))]);
  const internalSnapshots = registry.byIds([...ids]).filter((record) => isListed(record) && isInternal(record)).length;
  return {
    ...indexes.totals(),
    ...(internalSnapshots > 0 && { internalSnapshots }),
    lostWritesAt: times.sort().at(-1) ?? null,
    gcSuspended: registry.awaitsAdoption,
  };
}
