/** The metrics of the scrub. They come from the registry, so all nodes report the same values. */

import { gauge, type MetricFamily } from '../../daemon/exposition.ts';
import type { Registry } from '../../registry/index.ts';

export function scrubMetrics(registry: Pick<Registry, 'scrub' | 'damageInUse'>): MetricFamily[] {
  const { running, last } = registry.scrub();
  const damaged = Math.max(running?.progress.findings.damagedCount ?? 0, last?.findings.damagedCount ?? 0);
  return [
    gauge('scrub_running', '1 while a scrub is running or stalled.', running === null ? 0 : 1),
    gauge('scrub_stalled', '1 while an error keeps the scrub from continuing.', running?.error ? 1 : 0),
    gauge('scrub_damaged', 'Damaged items that the last scrub has found, or the running one if it has more.', damaged),
    gauge('damaged_blocks', 'Blocks that are on record as damaged, and in use.', registry.damageInUse().length),
    gauge(
      'scrub_last_completed_timestamp_seconds',
      'When the last complete scrub ended, or 0 before the first.',
      last === null ? 0 : Date.parse(last.finishedAt) / 1000,
    ),
  ];
}
