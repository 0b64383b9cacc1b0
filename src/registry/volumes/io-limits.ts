/** The command that sets the I/O limits of a volume. */

import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, volumeOf } from '../lookup.ts';
import { quote } from '../names.ts';
import { counter, type VolumeRecord, volumeId, volumeRecord } from '../records.ts';

export type IoLimits = NonNullable<VolumeRecord['limits']>;

export const ioLimitCommands = {
  /** Null keeps a value, and 0 removes it. The burst is removed with the last limit. */
  limit: command(
    { id: volumeId, iops: counter.nullable(), bandwidth: counter.nullable(), burstSeconds: counter.nullable() },
    volumeRecord,
    (state, change) => {
      const volume = volumeOf(state, change.id);
      const { limits: before, ...record } = volume.record;
      if (record.kind !== 'volume')
        throw refusal('read-only', `${quote(record.name)} is not a volume`, 'only volumes have I/O limits');
      const merged = (key: keyof IoLimits) => change[key] ?? before?.[key] ?? 0;
      const limits = { iops: merged('iops'), bandwidth: merged('bandwidth'), burstSeconds: merged('burstSeconds') };
      const isLimited = limits.iops > 0 || limits.bandwidth > 0;
      if (!isLimited && change.burstSeconds)
        throw refusal(
          'invalid-argument',
          `volume ${quote(record.name)} has no limit that a burst could exceed`,
          'set an IOPS or bandwidth limit too',
        );
      return state.putVolume({ ...volume, record: isLimited ? { ...record, limits } : record });
    },
    PAST_FEATURES.ioLimits,
  ),
};
