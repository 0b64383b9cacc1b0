/**
 * Cache of the logs of closed volumes, so that a GC cycle reads only the logs that changed since the previous cycle.
 */
import type { Epoch, VolumeId } from '../../base/index.ts';
import type { VolumeLog } from '../../blocker/index.ts';
import { logEpochOf, logOf } from '../../registry/generations.ts';
import type { VolumeRecord } from '../../registry/index.ts';

/** An owner checkpoints when it releases a volume, so the journal of a closed volume is nearly empty. */
const MAX_JOURNAL_BYTES = 4096;

export class ClosedLogs {
  private readonly logs = new Map<VolumeId, VolumeLog>();

  /**
   * Returns the cached log of a volume, null if the volume has no log, or undefined if the log must be read. A released
   * log changes only under a later epoch, and the result of `readLog` is durable.
   */
  recall(record: VolumeRecord): VolumeLog | null | undefined {
    if (!isClosed(record)) return undefined;
    if (logEpochOf(record) === (0 as Epoch)) return null;
    const log = this.logs.get(logOf(record));
    return log?.epoch === logEpochOf(record) ? log : undefined;
  }

  /** `record` must have been fetched before the log was read. */
  remember(record: VolumeRecord, log: VolumeLog | null): void {
    if (log === null || !isClosed(record) || log.epoch !== logEpochOf(record)) return;
    if (log.segments.reduce((bytes, segment) => bytes + segment.bytes.byteLength, 0) > MAX_JOURNAL_BYTES) return;
    this.logs.set(logOf(record), log);
  }

  /** Drops the logs of volumes that no longer exist. */
  keep(records: readonly VolumeRecord[]): void {
    const present = new Set(records.map(logOf));
    for (const id of this.logs.keys()) if (!present.has(id)) this.logs.delete(id);
  }
}

function isClosed({ kind, owner, clean }: VolumeRecord): boolean {
  return kind === 'volume' && owner === null && clean;
}
