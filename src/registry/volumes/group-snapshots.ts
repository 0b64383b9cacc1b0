/** The command that publishes the snapshots of several volumes, all or none. */
import { z } from 'zod';
import { GROUP_LABEL, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, update, volumeOf } from '../lookup.ts';
import { epoch, type Frozen, generation, pageRef, time, volumeId, volumeRecord } from '../records.ts';
import { checkSnapshot, volumeCommands } from './volumes.ts';

const groupPoint = z.strictObject({ id: volumeId, epoch, generation, root: pageRef.nullable() });

/** A durable snapshot point, and the reservation under which it was taken. */
export type GroupPoint = Frozen<z.output<typeof groupPoint>>;

export const groupSnapshotCommands = {
  snapshotGroup: command(
    { members: z.array(groupPoint.extend({ name: z.string() })), createdAt: time },
    z.array(volumeRecord),
    (state, { members, createdAt }, term) => {
      const repeats = (key: 'id' | 'name') => new Set(members.map((member) => member[key])).size < members.length;
      if (members.length === 0 || repeats('id') || repeats('name'))
        throw refusal('invalid-argument', 'a group snapshot needs distinct volumes and distinct names');
      for (const member of members) checkSnapshot(state, { ...member, createdAt });
      const group = String(state.nextNumbers().nextVolumeId);
      return members.map((member) => {
        const { id, labels } = volumeCommands.snapshot.execute(state, { ...member, createdAt }, term);
        return update(state, volumeOf(state, id), { labels: { ...labels, [GROUP_LABEL]: group } });
      });
    },
    PAST_FEATURES.groupSnapshots,
  ),
};
