/** The metrics of the trash. They come from the registry, so all nodes report the same values. */
import { gauge, type MetricFamily } from '../../daemon/exposition.ts';
import type { Registry } from '../../registry/index.ts';

export function trashMetrics(registry: Pick<Registry, 'trash' | 'trashed'>): MetricFamily[] {
  const { entries, allocatedBytes } = registry.trashed.totals();
  const { retentionMs } = registry.trash();
  return [
    gauge('trash_entries', 'Volumes and snapshots in the trash.', entries),
    gauge('trash_allocated_bytes', 'The mapped blocks of those entries, including shared ones.', allocatedBytes),
    gauge('trash_retention_seconds', 'How long a removal can be undone, or 0 if the trash is off.', retentionMs / 1000),
  ];
}
