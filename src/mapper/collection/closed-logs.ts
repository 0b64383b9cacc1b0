/**
 * Logs of volumes that nobody has open, so that a cycle of collection reads only those that have changed since the
 * cycle before.
 */
import type { Epoch, VolumeId } from '../../base/index.ts';
import type { VolumeLog } from '../../blocker/index.ts';
import { logEpochOf, logOf } from '../../registry/generations.ts';
import type { VolumeRecord } from '../../registry/index.ts';

/** An owner who has left folds its journal, so that next to nothing is left of it. */
const MAX_JOURNAL_BYTES = 4096;

export class ClosedLogs {
  private readonly logs = new Map<VolumeId, VolumeLog>();

  /**
   * The log of a volume as it still is; null when it has none, and undefined when it has to be read. What an owner has
   * released changes under a later epoch only, and what `readLog` has shown is durable.
   */
  recall(record: VolumeRecord): VolumeLog | null | undefined {
    if (!isClosed(record)) return undefined;
    if (logEpochOf(record) === (0 as Epoch)) return null;
    const log = this.logs.get(logOf(record));
    return log?.epoch === logEpochOf(record) ? log : undefined;
  }

  /** `record` is from before the log was read. */
  remember(record: VolumeRecord, log: VolumeLog | null): void {
    if (log === null || !isClosed(record) || log.epoch !== logEpochOf(record)) return;
    if (log.segments.reduce((bytes, segment) => bytes + segment.bytes.byteLength, 0) > MAX_JOURNAL_BYTES) return;
    this.logs.set(logOf(record), log);
  }

  /** Forgets those of volumes that are not there any more. */
  keep(records: readonly VolumeRecord[]): void {
    const present = new Set(records.map(logOf));
    for (const id of this.logs.keys()) if (!present.has(id)) this.logs.delete(id);
  }
}

function isClosed({ kind, owner, clean }: VolumeRecord): boolean {
  return kind === 'volume' && owner === null && clean;
}
