/** The metrics of the trash. They come from the registry, so all nodes report the same values. */
import { clusterGauge, type MetricFamily } from '../../daemon/exposition.ts';
import type { Registry } from '../../registry/index.ts';

export function trashMetrics(registry: Pick<Registry, 'trash' | 'trashed'>): MetricFamily[] {
  const { entries, allocatedBytes } = registry.trashed.totals();
  const { retentionMs } = registry.trash();
  return [
    clusterGauge('trash_entries', 'Volumes and snapshots in the trash.', entries),
    clusterGauge('trash_allocated_bytes', 'The mapped blocks of the trash, including shared ones.', allocatedBytes),
    clusterGauge(
      'trash_retention_seconds',
      'How long a removal can be undone, or 0 if the trash is off.',
      retentionMs / 1000,
    ),
  ];
}
