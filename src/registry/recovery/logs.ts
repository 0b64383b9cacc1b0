/**
 * The registry's record of the log of a volume or of the object index. The store cannot distinguish a lost log from one
 * that never existed, or a truncated journal from a shorter one. Owners therefore record how far their log is durable,
 * and a log that ends earlier is corrupt.
 */

import { PAST_FEATURES, supports } from '../../base/index.ts';
import { command } from '../command.ts';
import { mutableVolume, ownedVolume, refusal, staleEpoch, update } from '../lookup.ts';
import { epoch, type LogEnd, logEnd, type VolumeRecord, volumeId, volumeRecord } from '../records.ts';
import { doubtOf, LOG_IS_MISSING } from '../volumes/doubt.ts';
import { countReset } from '../volumes/writers.ts';
import { INCARNATION_RANGE, incarnationOf } from './recovery.ts';

/**
 * The minimum that a log must contain: everything up to a position, a checkpoint, or any record at all. With `start`
 * it may be empty, but a journal must not lack its start.
 */
export type ExpectedLog = LogEnd | 'checkpoint' | 'anything' | 'start';

export const logCommands = {
  /** Records that the owner's log is durable up to `end`. */
  noteLog: command(
    { id: volumeId, epoch, end: logEnd },
    volumeRecord,
    (state, { id, epoch, end }) => update(state, ownedVolume(state, id, epoch), { logEnd: end }),
    PAST_FEATURES.logEnds,
  ),

  /**
   * Accepts a log's data loss on an operator's request: the next open uses the log as it is. `epoch` must be the
   * volume's latest epoch.
   */
  forgetLog: command(
    { id: volumeId, epoch },
    volumeRecord,
    (state, { id, epoch }) => {
      const volume = mutableVolume(state, id);
      if (volume.record.kind !== 'volume')
        throw refusal('invalid-argument', 'the object index is no volume', 'archipelago objects repair');
      if (epoch !== volume.record.epoch) throw staleEpoch(volume.record, epoch);
      if (!supports(state.level, 'oneWriter')) return update(state, volume, { logEnd: null });
      // The volume may return to earlier data, as in a revert.
      const disconnected = { count: (volume.record.disconnected?.count ?? 0) + 1, client: null };
      return update(state, volume, { logEnd: null, disconnected, ...countReset(state.level, volume.record) });
    },
    PAST_FEATURES.logEnds,
  ),
};

/** The recorded end of a volume's log that exists, but whose length no owner has reported. */
export const UNKNOWN_LOG_END: LogEnd = { segment: 0, length: 0 };

const isUnknownEnd = ({ segment, length }: LogEnd) => segment === 0 && length === 0;

/**
 * Returns the minimum content of the log, or null if it may be empty or missing. Without a recorded end, as below level
 * 4, the result is inferred from the rest of the record.
 */
export function expectedLog(record: VolumeRecord): ExpectedLog | null {
  if (record.logEnd) return record.kind === 'volume' && isUnknownEnd(record.logEnd) ? 'anything' : record.logEnd;
  // A revert since the recovery would have replaced the log that the label refers to.
  if (doubtOf(record) === LOG_IS_MISSING && revertEpochOf(record) === 0) return 'anything';
  if (record.logEnd === null) return null;
  // Each acquisition opens a generation. Only an owner that has served the volume closes one, or hands the volume over
  // without opening one.
  const wasServed = record.openGenerations.length < ownersOfLog(record);
  // The owner of the object index syncs its log before it does anything else.
  if (record.kind === 'table') return wasServed || record.uploads !== undefined ? 'anything' : null;
  // A release, a handover and a snapshot all write a checkpoint first.
  return wasServed ? 'checkpoint' : null;
}

/**
 * Returns true if the log may have had data. The record does not show whether an owner died before it created the log,
 * so every owner counts.
 */
export function hadLog(record: VolumeRecord): boolean {
  return expectedLog(record) !== null || (record.logEnd !== null && ownersOfLog(record) > 0);
}

/** Returns the number of owners that the current log has had in this incarnation of the cluster. */
export function ownersOfLog(record: VolumeRecord): number {
  return (record.epoch - revertEpochOf(record)) % INCARNATION_RANGE;
}

/** Returns the epoch of the last revert in this incarnation, or 0 if there was none. */
function revertEpochOf({ epoch, reverted }: VolumeRecord): number {
  return reverted !== undefined && incarnationOf(reverted.epoch) === incarnationOf(epoch) ? reverted.epoch : 0;
}
