/** The metrics of the disk cache. All are 0 on a node without one. */
import type { DiskCacheStatus } from '../../blocker/index.ts';
import { counter, gauge, type MetricFamily } from '../../daemon/exposition.ts';

const NO_CACHE = { sizeBytes: 0, usedBytes: 0, hits: 0, misses: 0, writtenBytes: 0, errors: 0 };

export function diskCacheMetrics(status: Pick<DiskCacheStatus, keyof typeof NO_CACHE> = NO_CACHE): MetricFamily[] {
  return [
    gauge('disk_cache_size_bytes', 'The size that the disk cache may reach.', status.sizeBytes),
    gauge(
      'disk_cache_used_bytes',
      'The data in the disk cache, including what was overwritten since.',
      status.usedBytes,
    ),
    counter('disk_cache_hits_total', 'Reads of block objects that the disk cache served.', status.hits),
    counter('disk_cache_misses_total', 'Reads of block objects that went to Ceph.', status.misses),
    counter('disk_cache_written_bytes_total', 'Bytes written to the cache disk.', status.writtenBytes),
    counter('disk_cache_errors_total', 'Failed checksums, I/O errors and late reads of the cache disk.', status.errors),
  ];
}
