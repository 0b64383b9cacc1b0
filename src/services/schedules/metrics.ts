/** The metrics of schedules. They come from the registry, so all nodes report the same values. */

import { gauge, type MetricFamily } from '../../daemon/exposition.ts';
import type { Schedule } from '../../registry/index.ts';
import { overdueMs } from './cron.ts';

export function scheduleMetrics(schedules: readonly Schedule[]): MetricFamily[] {
  const samples = (read: (schedule: Schedule) => number, of = schedules) =>
    of.map((schedule) => ({ labels: { schedule: schedule.name }, value: read(schedule) }));
  const withRuns = schedules.filter(({ last }) => last !== null);
  // A count of 0 raises an alert, but a site may have only objects.
  const withVolumes = withRuns.filter(({ all, last }) => !all || last!.succeeded + last!.failures.length > 0);
  return [
    gauge(
      'schedule_last_success_timestamp_seconds',
      'When the last run without an error ended, or 0 before the first.',
      samples(({ lastSuccessAt }) => (lastSuccessAt === null ? 0 : Date.parse(lastSuccessAt) / 1000)),
    ),
    gauge(
      'schedule_overdue_timestamp_seconds',
      'When the second run after the last success, or after the creation of the schedule, is due.',
      samples((schedule) => overdueMs(schedule) / 1000),
    ),
    gauge(
      'schedule_last_run_failed',
      '1 if the last run had an error.',
      samples(({ last }) => Number(last!.failures.length > 0), withRuns),
    ),
    gauge(
      'schedule_last_run_volumes',
      'Volumes that got their snapshot or backup in the last run.',
      samples(({ last }) => last!.succeeded, withVolumes),
    ),
  ];
}
