/** The metrics of schedules. They come from the registry, so all nodes report the same values. */

import { clusterGauge, type MetricFamily } from '../../daemon/exposition.ts';
import { openPromotionsOf, type Schedule } from '../../registry/index.ts';
import { overdueMs } from './cron.ts';

export function scheduleMetrics(schedules: readonly Schedule[]): MetricFamily[] {
  const samples = (read: (schedule: Schedule) => number, of = schedules) =>
    of.map((schedule) => ({ labels: { schedule: schedule.name }, value: read(schedule) }));
  // The run that finds a promotion fails, and none follows until a failback. Health reports that state.
  const withRuns = schedules.filter((schedule) => schedule.last !== null && openPromotionsOf(schedule).length === 0);
  // A count of 0 raises an alert, but a site may have only objects.
  const withVolumes = withRuns.filter(({ all, last }) => !all || last!.succeeded + last!.failures.length > 0);
  return [
    clusterGauge(
      'schedule_last_success_timestamp_seconds',
      'By schedule: when the last run without an error ended, or 0 before the first.',
      samples(({ lastSuccessAt }) => (lastSuccessAt === null ? 0 : Date.parse(lastSuccessAt) / 1000)),
    ),
    clusterGauge(
      'schedule_overdue_timestamp_seconds',
      'By schedule: when the second run after its last success, or its creation, is due. +Inf during a pause.',
      samples((schedule) => overdueMs(schedule) / 1000),
    ),
    clusterGauge(
      'schedule_last_run_failed',
      'By schedule: 1 if the last run had an error. Absent before the first run, and while it is superseded.',
      samples(({ last }) => Number(last!.failures.length > 0), withRuns),
    ),
    clusterGauge(
      'schedule_last_run_busy_volumes',
      'By schedule: volumes that the last run has omitted, because the backup of their group is slow.' +
        ' Absent before the first run, and while it is superseded.',
      samples(({ last }) => last!.busy?.volumes ?? 0, withRuns),
    ),
    clusterGauge(
      'schedule_last_run_volumes',
      'By schedule: volumes that got their snapshot or backup in the last run. Absent before the first run,' +
        ' while it is superseded, and after a successful run with --all in a cluster without volumes.',
      samples(({ last }) => last!.succeeded, withVolumes),
    ),
  ];
}
