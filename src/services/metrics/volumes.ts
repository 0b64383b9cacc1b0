/** The I/O metrics per volume. `VolumeSeries` of the data process limits their number. */

import { counter, gauge, type MetricFamily } from '../../daemon/exposition.ts';
import { isHidden, type Registry } from '../../registry/index.ts';
import { BYTES, ELAPSED_MS, FAILED, IO_NAMES, REQUESTS, type SeriesReport } from '../../volume/index.ts';

/** The labels of the sum of all volumes without their own series. No volume can have this name or id. */
const OTHER = { volume: '/other', id: 'other' };

/** The label `id` keeps a new volume from continuing the series of a previous one with the same name. */
export function volumeMetrics({ volumes, other }: SeriesReport, registry: Pick<Registry, 'byId'>): MetricFamily[] {
  const named = volumes.flatMap(({ id, clients, totals }) => {
    const name = registry.byId(id)?.name;
    return name === undefined || isHidden(name) ? [] : { labels: { volume: name, id: String(id) }, clients, totals };
  });
  const rows = [...named, { labels: OTHER, totals: other }];
  const byOperation = (offset: number, divisor = 1) =>
    rows.flatMap(({ labels, totals }) =>
      IO_NAMES.map((op, kind) => ({ value: totals[offset + kind]! / divisor, labels: { ...labels, op } })),
    );
  return [
    counter('volume_requests_total', "Successful I/O requests of this node's clients.", byOperation(REQUESTS)),
    counter(
      'volume_request_seconds_total',
      'The sum of the latencies of those requests.',
      byOperation(ELAPSED_MS, 1000),
    ),
    counter(
      'volume_bytes_total',
      "Bytes read, written and zeroed by this node's clients.",
      byOperation(BYTES).filter(({ labels }) => labels.op !== 'flush'),
    ),
    counter(
      'volume_errors_total',
      "Failed I/O requests of this node's clients.",
      rows.map(({ labels, totals }) => ({ value: totals[FAILED]!, labels })),
    ),
    gauge(
      'volume_clients',
      'NBD clients that are attached to this node.',
      named.map(({ labels, clients }) => ({ value: clients, labels })),
    ),
  ];
}
