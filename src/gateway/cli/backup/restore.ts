/** `archipelago backup restore`. */
import { Option } from 'commander';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import type { LeafCommand } from '../leaf.ts';
import { progressOption } from '../transfer-commands.ts';
import { warnOfUnknownAccounts } from '../unknown-accounts.ts';
import { checkedName } from '../volume-names.ts';
import { EXAMPLE_ID, type FromOptions, targetOptions } from './options.ts';
import { runOnTarget } from './runner.ts';

export const restoreCommand = (): LeafCommand<FromOptions & { account?: string }> => ({
  usage: 'restore <id> <name>',
  summary: 'Restore a backup as a new volume',
  details:
    'The backup may come from any cluster. Every chunk is verified, and a failed or interrupted restore leaves no ' +
    'volume. The volume gets none of the original labels.',
  options: [
    ...targetOptions('--from'),
    new Option('--account <account>', "account that may read the volume's snapshots as objects (default: none)"),
    progressOption(),
  ],
  examples: [`backup restore ${EXAMPLE_ID} disk1-restored --from /mnt/backups`],
  async run(call) {
    const [id, name] = [call.args[0]!, checkedName(call.args[1]!)];
    const request = { id, name, account: call.options.account };
    const volume = await runOnTarget(call, call.options.from, {
      title: `Restoring ${name}`,
      noun: 'the restore',
      job: { kind: 'backup-restore', subject: name },
      remote: (target) => call.api('restoreBackup', { body: { ...request, ...target } }),
      async local(context) {
        const { restoreBackup } = await import('../../../backup/restore.ts');
        return restoreBackup(request, { ...context, client: await call.client() });
      },
    });
    await warnOfUnknownAccounts(call);
    return { json: volume, text: `Restored backup ${id} as '${visible(volume.name)}', ${formatSize(volume.size)}.` };
  },
});
