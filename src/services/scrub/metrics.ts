/** The metrics of the scrub. They come from the registry, so all nodes report the same values. */

import { clusterGauge, type MetricFamily } from '../../daemon/exposition.ts';
import type { Registry } from '../../registry/index.ts';

export function scrubMetrics(registry: Pick<Registry, 'scrub' | 'damageInUse'>): MetricFamily[] {
  const { running, last } = registry.scrub();
  const damaged = Math.max(running?.progress.findings.damagedCount ?? 0, last?.findings.damagedCount ?? 0);
  return [
    clusterGauge('scrub_running', '1 while a scrub is running or stalled.', running === null ? 0 : 1),
    clusterGauge('scrub_stalled', '1 while an error keeps the scrub from continuing.', running?.error ? 1 : 0),
    clusterGauge(
      'scrub_damaged',
      'Damaged objects, versions, snapshots and volumes in the last complete scrub, or the running one if more.',
      damaged,
    ),
    clusterGauge(
      'damaged_blocks',
      'Blocks that are on record as damaged, in use and not healed.',
      registry.damageInUse().length,
    ),
    clusterGauge(
      'scrub_last_completed_timestamp_seconds',
      'When the last complete scrub ended, or 0 before the first.',
      last === null ? 0 : Date.parse(last.finishedAt) / 1000,
    ),
  ];
}
