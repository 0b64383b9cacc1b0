/**
 * What the registry knows about the log of a volume or of the object index. The store cannot tell a lost log from one
 * that never existed, or a journal that lost its end from a shorter one. So owners record here how far their log is
 * durable, and a log that falls short of that is corrupt.
 */
import { command } from './command.ts';
import { doubtOf, LOG_IS_MISSING } from './doubt.ts';
import { changeable, ownedVolume, refusal, staleEpoch, update } from './lookup.ts';
import { epoch, type LogEnd, logEnd, type VolumeRecord, volumeId, volumeRecord } from './records.ts';
import { incarnationOf, NUMBERS } from './recovery.ts';

/** The level from which owners record the ends of their logs. */
export const LOG_END_LEVEL = 4;

/** The least that a log must contain: everything up to a position, a checkpoint, or any record at all. */
export type ExpectedLog = LogEnd | 'checkpoint' | 'anything';

export const logCommands = {
  /** The owner has made its log durable up to `end`. */
  noteLog: command(
    { id: volumeId, epoch, end: logEnd },
    volumeRecord,
    (state, { id, epoch, end }) => update(state, ownedVolume(state, id, epoch), { logEnd: end }),
    LOG_END_LEVEL,
  ),

  /**
   * An operator gives up what the log has lost: the next attempt to open it takes the log as it is. `epoch` is the last
   * one given out.
   */
  forgetLog: command(
    { id: volumeId, epoch },
    volumeRecord,
    (state, { id, epoch }) => {
      const volume = changeable(state, id);
      if (volume.record.kind !== 'volume')
        throw refusal('invalid-argument', 'the object index is no volume', 'archipelago objects repair');
      if (epoch !== volume.record.epoch) throw staleEpoch(volume.record, epoch);
      return update(state, volume, { logEnd: null });
    },
    LOG_END_LEVEL,
  ),
};

/**
 * Null where the log may be empty or missing. Without a recorded end, as below level 4, the result is what the rest of
 * the record proves.
 */
export function expectedLog(record: VolumeRecord): ExpectedLog | null {
  if (record.logEnd) return record.logEnd;
  // A revert since the recovery has replaced the log that the mark is about.
  if (doubtOf(record) === LOG_IS_MISSING && revertEpochOf(record) === 0) return 'anything';
  if (record.logEnd === null) return null;
  // Each acquisition opens a generation. Only an owner that has served closes one, or passes the volume on without
  // opening one.
  const wasServed = record.openGenerations.length < ownersOfLog(record);
  // The owner of the object index syncs its log before it does anything else.
  if (record.kind === 'table') return wasServed || record.uploads !== undefined ? 'anything' : null;
  // A release, a handover and a snapshot all write a checkpoint first.
  return wasServed ? 'checkpoint' : null;
}

/** Whether the log was in the store for certain. Of two owners in a row, at least one is taken to have created it. */
export function hadLog(record: VolumeRecord): boolean {
  return expectedLog(record) !== null || (record.logEnd !== null && ownersOfLog(record) > 1);
}

/** How many owners the present log has had in this incarnation of the cluster. */
export function ownersOfLog(record: VolumeRecord): number {
  return (record.epoch - revertEpochOf(record)) % NUMBERS;
}

/** Of the last revert in this incarnation; 0 without one. */
function revertEpochOf({ epoch, reverted }: VolumeRecord): number {
  return reverted !== undefined && incarnationOf(reverted.epoch) === incarnationOf(epoch) ? reverted.epoch : 0;
}
