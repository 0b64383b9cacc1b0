/** `archipelago backup confirm`. */
import { Option } from 'commander';
import { visible } from '../../../terminal/text.ts';
import type { LeafCommand } from '../leaf.ts';

export const confirmCommand = (): LeafCommand<{ account?: string; dryRun?: true; iAcceptLoss?: true }> => ({
  usage: 'confirm',
  summary: 'Resume the schedules, lifecycle rules and expiry that a restore has paused',
  details:
    'Objects whose time has passed are then deleted, and each schedule applies its retention to its old backups too. ' +
    'Do not confirm a test restore while the original cluster uses the same target.',
  options: [
    new Option('--account <account>', 'only the buckets of this account'),
    new Option('--dry-run', 'list what is paused, and change nothing'),
    new Option('--i-accept-loss', 'confirm an incomplete restore; schedules may then prune what has not returned'),
  ],
  examples: ['backup confirm --dry-run', 'backup confirm'],
  async run({ api, options: { account, dryRun, iAcceptLoss: acceptLoss } }) {
    const resumed = await api('confirmSiteRestore', { body: { account, dryRun, acceptLoss } });
    const verb = dryRun ? 'Would resume' : 'Resumed';
    const lines = [
      ...resumed.schedules.map((name) => `${verb} the schedule ${name}.`),
      ...resumed.buckets.map((path) => `${verb} lifecycle rules and expiry in ${visible(path)}.`),
    ];
    return { json: resumed, text: lines.join('\n') || 'No schedule or bucket is waiting for a confirmation.' };
  },
});
