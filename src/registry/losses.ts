/**
 * Commands about writes that a disk did not take. The store that failed is no place to remember that, and its volume's
 * clients are at all nodes, so it stands here until a flush has failed because of it.
 */
import { command } from './command.ts';
import { changeable, ownedVolume, refusal, update } from './lookup.ts';
import { epoch, time, volumeId, volumeRecord } from './records.ts';

/** The level that brings them. */
const LEVEL = 3;

export const lossCommands = {
  /**
   * The owner has found that some of what was written under `lostEpoch`, or before, may be gone. Known ones change
   * nothing.
   */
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
    LEVEL,
  ),

  /** A client's flush has failed because of it. Clients that were attached before are told all the same. */
  lossTold: command(
    { id: volumeId, lostEpoch: epoch },
    volumeRecord,
    (state, command) => {
      const volume = changeable(state, command.id);
      const known = volume.record.lostWrites;
      if (known?.epoch !== command.lostEpoch || known.told) return volume.record;
      return update(state, volume, { lostWrites: { ...known, told: true } });
    },
    LEVEL,
  ),
};
