/** The health assessment as metrics. The labels have no names, so the number of series is bounded by the codes. */
import type { HealthView } from '../../api/health/health.ts';
import { clusterGauge, type MetricFamily } from '../../daemon/exposition.ts';

const STATUS_VALUES = { ok: 0, warning: 1, critical: 2 };

export function healthMetrics({ status, findings }: HealthView): MetricFamily[] {
  const samples = (isMuted: boolean) =>
    findings
      .filter(({ mutedUntil }) => (mutedUntil !== undefined) === isMuted)
      .map(({ code, severity }) => ({ value: 1, labels: { code, severity } }));
  return [
    clusterGauge(
      'health_status',
      'The health of the cluster: 0 is ok, 1 warning and 2 critical.',
      STATUS_VALUES[status],
    ),
    clusterGauge(
      'health_finding',
      'By code and severity: 1 for each finding that is not muted. Other codes have no series.',
      samples(false),
    ),
    clusterGauge('health_finding_muted', 'By code and severity: 1 for each muted finding.', samples(true)),
  ];
}
