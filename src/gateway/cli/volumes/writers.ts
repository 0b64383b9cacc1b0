/** `archipelago volume writers`. */
import type { Command } from 'commander';
import { WRITER_SETTINGS } from '../../../api/volumes/volumes.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import { warn } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { checkedName } from '../options/volume-names.ts';

export function addWritersCommand(volume: Command, session: CliSession): void {
  addLeaf(volume, session, {
    usage: 'writers <volume> [one|many]',
    summary: 'Set or show whether several clients may write',
    details:
      'A volume has one writer by default: a second guest gets write errors, and a live migration needs no step. ' +
      'Allow many only if the clients coordinate their writes, as with a cluster file system. ' +
      'A client that was refused stays refused until it is restarted. Clones do not inherit the setting.',
    examples: ['volume writers disk1', 'volume writers disk1 many', 'volume writers disk1 one --json'],
    async run({ args, api }) {
      const name = checkedName(args[0]!);
      const writers = WRITER_SETTINGS.find((setting) => setting === args[1]);
      if (writers === undefined && args[1] !== undefined)
        throw new ArchipelagoError('invalid-argument', `'${visible(args[1])}' is no setting of writers`, {
          hint: 'write `one` or `many`',
        });
      const view = await (writers
        ? api('setVolumeWriters', { name, body: { writers } })
        : api('volumeWriters', { name }));
      warn(view.warnings);
      return {
        json: view,
        text: `'${visible(view.name)}' allows ${view.manyWriters ? 'many writers' : 'one writer'}.`,
      };
    },
  });
}
