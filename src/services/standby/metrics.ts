/** The metrics of a standby. They come from the registry, so all nodes report the same values. */
import type { StandbySummary } from '../../api/standby.ts';
import { clusterGauge, type MetricFamily } from '../../daemon/exposition.ts';

export function standbyMetrics({ lagSeconds }: StandbySummary): MetricFamily[] {
  const lag = lagSeconds === null ? [] : [{ labels: {}, value: lagSeconds }];
  return [
    clusterGauge(
      'standby_lag_seconds',
      'The age of the run that the standby has applied. Absent before the first.',
      lag,
    ),
  ];
}
