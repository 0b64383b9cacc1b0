/** `archipelago backup confirm`. */
import { Option } from 'commander';
import { visible } from '../../../terminal/text.ts';
import type { LeafCommand } from '../leaf.ts';

interface ConfirmOptions {
  account?: string;
  adoptBackups?: true;
  dryRun?: true;
  iAcceptLoss?: true;
  replacesOriginal?: true;
}

export const confirmCommand = (): LeafCommand<ConfirmOptions> => ({
  usage: 'confirm',
  summary: 'Resume the schedules and all else that a restore or a recovery has paused',
  details:
    "After a recovery, backups and the standby then use the original cluster's targets, and schedules prune again. " +
    'Never confirm the rehearsal of a recovery. After a restore, lifecycle rules and expiry resume too, and objects ' +
    'whose time has passed are deleted. The restored schedules prune the backups of the original cluster only after ' +
    '--adopt-backups, which can also follow later. Never use that option for a test restore.',
  options: [
    new Option('--account <account>', 'only the buckets of this account'),
    new Option('--adopt-backups', 'the original cluster is lost for good: apply the retention to its backups too'),
    new Option('--dry-run', 'list what is paused, and change nothing'),
    new Option('--i-accept-loss', 'confirm an incomplete restore; schedules may then prune what has not returned'),
    new Option('--replaces-original', 'confirm a recovery although a restore awaits its confirmation too'),
  ],
  examples: ['backup confirm --dry-run', 'backup confirm', 'backup confirm --adopt-backups'],
  async run({ api, options: { account, adoptBackups, dryRun, iAcceptLoss: acceptLoss, replacesOriginal } }) {
    // A node of version 0.7.0 refuses the unknown field.
    const body = { account, adoptBackups, dryRun, acceptLoss, ...(replacesOriginal && { replacesOriginal }) };
    const resumed = await api('confirmSiteRestore', { body });
    const verb = dryRun ? 'Would resume' : 'Resumed';
    const recovery = `${dryRun ? 'Would confirm' : 'Confirmed'} the recovery: this cluster replaces the original.`;
    const lines = [
      ...(resumed.recovery ? [recovery] : []),
      ...resumed.schedules.map((name) => `${verb} the schedule ${name}.`),
      ...(resumed.standby ? [`${verb} the standby.`] : []),
      ...resumed.buckets.map((path) => `${verb} lifecycle rules and expiry in ${visible(path)}.`),
    ];
    if (lines.length === 0) lines.push('No schedule or bucket is waiting for a confirmation.');
    if (resumed.source !== null) {
      const backups = `The backups of cluster ${visible(resumed.source.clusterId)}`;
      lines.push(
        resumed.source.isAdopted
          ? `${backups} ${dryRun ? 'would' : 'now'} expire with the retention of the restored schedules.`
          : `${backups} are not pruned. If it is lost for good, run: archipelago backup confirm --adopt-backups`,
      );
    }
    return { json: resumed, text: lines.join('\n') };
  },
});
