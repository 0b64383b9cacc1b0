/**
 * Commands that record lost writes. The store that failed cannot hold this record, and the volume's clients may be on
 * any node, so the registry keeps it until a flush has reported the error.
 */

import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { mutableVolume, ownedVolume, refusal, update } from '../lookup.ts';
import { epoch, time, volumeId, volumeRecord } from '../records.ts';

export const lostWriteCommands = {
  /** Records that writes from `lostEpoch` or earlier may be lost. Does nothing if that is already recorded. */
  noteLoss: command(
    { id: volumeId, epoch, lostEpoch: epoch, noticedAt: time },
    volumeRecord,
    (state, command) => {
      const volume = ownedVolume(state, command.id, command.epoch);
      if (command.lostEpoch > command.epoch)
        throw refusal('invalid-argument', `epoch ${command.lostEpoch} has not come yet`);
      const known = volume.record.lostWrites;
      if (known !== undefined && known.epoch >= command.lostEpoch) return volume.record;
      return update(state, volume, {
        lostWrites: { epoch: command.lostEpoch, noticedAt: command.noticedAt, told: false },
      });
    },
    PAST_FEATURES.lostWrites,
  ),

  /** Records that a client's flush has reported the loss. Clients that were attached earlier still get the error. */
  lossTold: command(
    { id: volumeId, lostEpoch: epoch },
    volumeRecord,
    (state, command) => {
      const volume = mutableVolume(state, command.id);
      const known = volume.record.lostWrites;
      if (known?.epoch !== command.lostEpoch || known.told) return volume.record;
      return update(state, volume, { lostWrites: { ...known, told: true } });
    },
    PAST_FEATURES.lostWrites,
  ),
};
