/** `archipelago volume snapshot-group`. */
import { type Command, Option } from 'commander';
import { MAX_GROUP_VOLUMES } from '../../../api/volumes/group-snapshots.ts';
import { warn } from '../../../terminal/output.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { checkedName } from '../options/volume-names.ts';
import { volumeLine } from '../views.ts';

export function addSnapshotGroupCommand(volume: Command, session: CliSession): void {
  addLeaf<{ ifMissing?: true }>(volume, session, {
    usage: 'snapshot-group <suffix> <volume...>',
    summary: 'Snapshot several volumes at one instant',
    details:
      `The snapshots of up to ${MAX_GROUP_VOLUMES} volumes are crash-consistent with each other, and are named ` +
      'VOLUME@SUFFIX. Either all are created, or none. The volumes may have any owners; their I/O pauses briefly.',
    options: [new Option('--if-missing', 'succeed if all the snapshots already exist, and were taken together')],
    examples: ['volume snapshot-group before-upgrade db-data db-log'],
    async run({ args, rest, options: { ifMissing }, api }) {
      const body = {
        suffix: checkedName(args[0]!, 'suffix'),
        volumes: rest.map((name) => checkedName(name, 'volume')),
      };
      const snapshots = await api('snapshotGroup', { query: { ifMissing }, body });
      warn(snapshots.flatMap(({ warnings = [] }) => warnings));
      const lines = snapshots.map((snapshot) => volumeLine(ifMissing ? 'Ensured' : 'Created', snapshot));
      return { json: snapshots, text: lines.join('\n') };
    },
  });
}
