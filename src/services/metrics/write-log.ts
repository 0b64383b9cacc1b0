/** The metrics of the write logs of the volumes that this node owns. */
import { counter, gauge, type MetricFamily } from '../../daemon/exposition.ts';
import type { LogStatistics } from '../../volume/index.ts';

/** All are 0 in a store without write logs. */
export function writeLogMetrics(statistics: LogStatistics | undefined): MetricFamily[] {
  const of = (field: keyof LogStatistics) => statistics?.[field] ?? 0;
  return [
    gauge('write_log_held_bytes', 'Logged data that is not in its block objects yet.', of('heldBytes')),
    gauge('write_log_writers', 'Volumes with recent small writes, which share volume.writeLogBytes.', of('writers')),
    gauge('write_log_limit_bytes', 'The data that each of them may hold. With 0, none is logged.', of('limitBytes')),
    counter('write_log_writes_total', 'Writes that went to a write log.', of('loggedWrites')),
    counter('write_log_written_bytes_total', 'Bytes of those writes.', of('loggedBytes')),
    counter('write_log_frames_total', 'Frames stored in the maps pool, each with one operation.', of('frames')),
    counter('write_log_write_homes_total', 'Copies of logged data to a block object.', of('writeHomes')),
    counter('write_log_replayed_frames_total', 'Frames that takeovers have replayed.', of('replayedFrames')),
  ];
}
