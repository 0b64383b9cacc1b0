/** The metrics of a standby. They come from the registry, so all nodes report the same values. */
import type { StandbySummary } from '../../api/standby.ts';
import { clusterGauge, type MetricFamily } from '../../daemon/exposition.ts';

export function standbyMetrics({ state, lagSeconds, behind }: StandbySummary): MetricFamily[] {
  const lag = lagSeconds === null ? [] : [{ labels: {}, value: lagSeconds }];
  const groups = behind?.groups ?? [];
  const byGroup = (some: typeof groups, key: 'lagSeconds' | 'doneBytes' | 'totalBytes') =>
    some.flatMap(({ name, [key]: value }) => (value === null ? [] : { labels: { group: name }, value }));
  const copies = groups.filter((group) => group.firstCopy && group.state !== 'awaiting-backup');
  const count = state === 'following' ? [{ labels: {}, value: groups.length + (behind?.moreGroups ?? 0) }] : [];
  return [
    clusterGauge(
      'standby_lag_seconds',
      'The age of the run that the standby has applied. Absent before the first.',
      lag,
    ),
    clusterGauge('standby_groups_behind', 'The groups of which the standby lacks the newest data.', count),
    clusterGauge(
      'standby_group_lag_seconds',
      'The age of the replicas of each `group` that is behind, for up to 50. Absent for a group without replicas.',
      byGroup(groups, 'lagSeconds'),
    ),
    clusterGauge(
      'standby_first_copy_bytes',
      'The data that the first copy of a `group` comprises, until it is complete.',
      byGroup(copies, 'totalBytes'),
    ),
    clusterGauge(
      'standby_first_copy_done_bytes',
      'The data that the first copy of a `group` has stored so far.',
      byGroup(copies, 'doneBytes'),
    ),
  ];
}
