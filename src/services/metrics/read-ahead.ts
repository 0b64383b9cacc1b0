/** The metrics of read-ahead for the volumes and snapshots that this node serves. */
import { counter, gauge, type MetricFamily } from '../../daemon/exposition.ts';
import type { ReadAheadStatistics } from '../../volume/index.ts';

export function readAheadMetrics(statistics: ReadAheadStatistics): MetricFamily[] {
  return [
    gauge('read_ahead_memory_bytes', 'The part of volume.readAheadBytes that is in use.', statistics.memoryBytes),
    counter('read_ahead_fetched_bytes_total', 'Bytes prefetched for sequential streams.', statistics.fetchedBytes),
    counter('read_ahead_hit_bytes_total', 'Bytes that reads received from prefetched data.', statistics.hitBytes),
    counter('read_ahead_failures_total', 'Prefetches that failed.', statistics.failures),
  ];
}
