/**
 * The metrics of the object gateway. Its counters restart at 0 when all of its processes have exited, which Prometheus
 * treats as a reset.
 */

import type { GatewayStatistics } from '../../cluster/objects-methods.ts';
import { counter, gauge, histogram, type MetricFamily } from '../../daemon/exposition.ts';
import type { OperationStatistics } from '../../gateway/object-http/monitor.ts';

/** `request` is null on a node that runs no gateway. It must have a timeout, and never reject. */
export async function objectGatewayMetrics(request: Promise<GatewayStatistics> | null): Promise<MetricFamily[]> {
  const totals = await request;
  const statistics = totals !== null && totals.processes > 0 ? totals : undefined;
  const operations = statistics?.operations ?? [];
  const byOperation = (value: (each: OperationStatistics) => number) =>
    operations.map((each) => ({ value: value(each), labels: { op: each.operation } }));
  const requests = operations.flatMap(({ operation: op, requests }) =>
    Object.entries(requests).map(([status, value]) => ({ value, labels: { op, status } })),
  );
  const latencies = operations.map(({ operation: op, latency }) => ({ labels: { op }, statistics: latency }));
  return [
    gauge(
      'object_gateway_up',
      '1 if a process of the object gateway responded to this scrape within a second.',
      request === null ? [] : Number(statistics !== undefined),
    ),
    gauge(
      'object_gateway_processes',
      'Gateway processes that responded to this scrape, normally objects.processes.',
      statistics?.processes ?? [],
    ),
    gauge('object_connections', 'Open client connections of the object gateway.', statistics?.connections ?? []),
    counter(
      'object_requests_total',
      'By op and status: object requests that have ended. The status is aborted if the connection ended first.',
      requests,
    ),
    histogram('object_request_seconds', 'By op: the duration of object requests, including both bodies.', latencies),
    gauge(
      'object_requests_in_flight',
      'By op: object requests in flight.',
      byOperation((each) => each.inFlight),
    ),
    counter(
      'object_received_bytes_total',
      'By op: bytes of request bodies, also of requests in flight.',
      byOperation((each) => each.receivedBytes),
    ),
    counter(
      'object_sent_bytes_total',
      'By op: bytes of response bodies, also of requests in flight.',
      byOperation((each) => each.sentBytes),
    ),
    counter(
      'object_checksum_mismatches_total',
      'Reads of object data that failed their checksum.',
      statistics?.checksumMismatches ?? [],
    ),
    counter(
      'object_rate_limited_total',
      'Requests that the rate limit refused. Missing if it is off.',
      statistics?.rateLimited ?? [],
    ),
    counter(
      'object_access_log_dropped_total',
      'Access log lines that were dropped. Missing if that log is off.',
      statistics?.droppedLogLines ?? [],
    ),
  ];
}
