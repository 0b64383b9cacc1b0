/** The I/O metrics per volume. `VolumeSeries` of the data process limits their number. */

import { counter, gauge, type MetricFamily } from '../../daemon/exposition.ts';
import { isHidden, type Registry } from '../../registry/index.ts';
import {
  BYTES,
  ELAPSED_MS,
  FAILED,
  IO_NAMES,
  REQUESTS,
  type SeriesReport,
  THROTTLED_MS,
  THROTTLED_REQUESTS,
} from '../../volume/index.ts';

/** The labels of the sum of all volumes without their own series. No volume can have this name or id. */
const OTHER = { volume: '/other', id: 'other' };

/** The label `id` keeps a new volume from continuing the series of a previous one with the same name. */
export function volumeMetrics({ volumes, other }: SeriesReport, registry: Pick<Registry, 'byId'>): MetricFamily[] {
  const named = volumes.flatMap(({ id, clients, totals }) => {
    const record = registry.byId(id);
    if (record === null || isHidden(record.name)) return [];
    const mayWait = record.limits !== undefined || totals[THROTTLED_MS]! > 0;
    return { labels: { volume: record.name, id: String(id) }, clients, totals, mayWait };
  });
  const rows = [...named, { labels: OTHER, totals: other, mayWait: true }];
  const limited = rows.filter(({ mayWait }) => mayWait);
  const byOperation = (offset: number, divisor = 1) =>
    rows.flatMap(({ labels, totals }) =>
      IO_NAMES.map((op, kind) => ({ value: totals[offset + kind]! / divisor, labels: { ...labels, op } })),
    );
  return [
    counter('volume_requests_total', "By op: successful I/O requests of this node's clients.", byOperation(REQUESTS)),
    counter(
      'volume_request_seconds_total',
      'By op: the sum of the latencies of successful requests.',
      byOperation(ELAPSED_MS, 1000),
    ),
    counter(
      'volume_bytes_total',
      "By op: bytes read, written and zeroed by this node's clients.",
      byOperation(BYTES).filter(({ labels }) => labels.op !== 'flush'),
    ),
    counter(
      'volume_errors_total',
      'Failed requests, as in archipelago_io_errors_total.',
      rows.map(({ labels, totals }) => ({ value: totals[FAILED]!, labels })),
    ),
    counter(
      'volume_throttled_requests_total',
      'Requests that an I/O limit has delayed. Only for volumes that have limits, or were delayed.',
      limited.map(({ labels, totals }) => ({ value: totals[THROTTLED_REQUESTS]!, labels })),
    ),
    counter(
      'volume_throttled_seconds_total',
      'The time during which an I/O limit has delayed requests. A rate near 1 means always at the limit.',
      limited.map(({ labels, totals }) => ({ value: totals[THROTTLED_MS]! / 1000, labels })),
    ),
    gauge(
      'volume_clients',
      'NBD clients that are attached to this node. It has no /other series.',
      named.map(({ labels, clients }) => ({ value: clients, labels })),
    ),
  ];
}
