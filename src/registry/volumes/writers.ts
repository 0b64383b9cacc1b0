/** The registry's part of the one-writer rule: the setting that exempts a volume, and the count of its reverts. */
import { z } from 'zod';
import { FEATURES, supports, type VolumeId } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, volumeOf } from '../lookup.ts';
import { quote } from '../names.ts';
import { counter, node, type VolumeRecord, volumeId, volumeRecord } from '../records.ts';
import type { State } from '../state.ts';

export const writerCommands = {
  setWriters: command(
    { id: volumeId, manyWriters: z.boolean() },
    volumeRecord,
    (state, { id, manyWriters }) => {
      const volume = volumeOf(state, id);
      const { manyWriters: before = false, ...record } = volume.record;
      if (record.kind !== 'volume')
        throw refusal('read-only', `${quote(record.name)} is not a volume`, 'only volumes have writers');
      if (manyWriters === before) return volume.record;
      return state.putVolume({ ...volume, record: manyWriters ? { ...record, manyWriters } : record });
    },
    FEATURES.oneWriter,
  ),

  /** Changes no state. Events derive from the log, and a refusal takes place in a data process. */
  noteRefusal: command(
    { id: volumeId, node, address: z.string(), pid: counter.nullable() },
    z.null(),
    () => null,
    FEATURES.oneWriter,
  ),
};

/** Skips what is no volume, because a concurrent removal must not fail an upgrade. */
export function allowManyWriters(state: State, ids: readonly VolumeId[]): void {
  if (!supports(state.level, 'oneWriter')) return;
  for (const id of ids) {
    const volume = state.volume(id);
    if (volume?.record.kind === 'volume' && !volume.record.manyWriters)
      state.putVolume({ ...volume, record: { ...volume.record, manyWriters: true } });
  }
}

/** Returns the change that a revert makes to `resets`. `atLeast` is the count in a newer registry backup. */
export function countReset(level: number, { resets = 0 }: VolumeRecord, atLeast = 0): Pick<VolumeRecord, 'resets'> {
  return supports(level, 'oneWriter') ? { resets: Math.max(resets + 1, atLeast) } : {};
}
