/** The health assessment as metrics. The labels have no names, so the number of series is bounded by the codes. */
import type { HealthView } from '../../api/health/health.ts';
import { gauge, type MetricFamily } from '../../daemon/exposition.ts';

const STATUS_VALUES = { ok: 0, warning: 1, critical: 2 };

export function healthMetrics({ status, findings }: HealthView): MetricFamily[] {
  const samples = (isMuted: boolean) =>
    findings
      .filter(({ mutedUntil }) => (mutedUntil !== undefined) === isMuted)
      .map(({ code, severity }) => ({ value: 1, labels: { code, severity } }));
  return [
    gauge('health_status', 'The health of the cluster: 0 is ok, 1 warning and 2 critical.', STATUS_VALUES[status]),
    gauge('health_finding', '1 for each health finding that is not muted.', samples(false)),
    gauge('health_finding_muted', '1 for each muted health finding.', samples(true)),
  ];
}
