/** `archipelago backup create`. */
import { Option } from 'commander';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import type { LeafCommand } from '../leaf.ts';
import { parseChunkSize, sizeField } from '../sizes.ts';
import { progressOption } from '../transfer-commands.ts';
import { checkedName } from '../volume-names.ts';
import { bandwidthOption, type TargetFlags, targetOptions } from './options.ts';
import { runOnTarget, warn } from './runner.ts';

export const createCommand = (): LeafCommand<TargetFlags & { to: string; full?: true; chunkSize?: string }> => ({
  usage: 'create <volume>',
  summary: 'Back up a volume or snapshot',
  details:
    'The backup is crash-consistent, and I/O continues. Only the changes since the last backup to this target are ' +
    'read, but each backup restores by itself. For that, the volume keeps one snapshot per target. S3 settings come ' +
    'from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL, or from an AWS profile. With ' +
    'ARCHIPELAGO_URL, the node accesses the target, with its own files and S3 settings.',
  options: [
    ...targetOptions('--to'),
    new Option('--full', 'read all data; chunks that the target has are still not sent again'),
    new Option('--chunk-size <size>', 'a power of two from 64K, for databases, to 64M (default: as last time, or 1M)'),
    bandwidthOption(),
    progressOption(),
  ],
  examples: ['backup create disk1 --to /mnt/backups', 'backup create disk1@monday --to s3://backups/cluster1'],
  async run(call) {
    const volume = checkedName(call.args[0]!, 'volume');
    const request = { volume, full: call.options.full, ...sizeField('chunkSize', call.options.chunkSize, parseChunkSize) };
    const backup = await runOnTarget(call, call.options.to, {
      title: `Backing up ${volume}`,
      noun: 'the backup',
      job: { kind: 'backup-create', subject: volume },
      remote: (target) => call.api('createBackup', { body: { ...request, ...target } }),
      async local(context) {
        const { createBackup } = await import('../../../backup/create.ts');
        return createBackup(request, { ...context, client: await call.client() });
      },
    });
    warn(backup.warnings);
    const text =
      `Created backup ${backup.id} of '${visible(volume)}' with ${formatSize(backup.dataBytes)} of data: ` +
      `read ${formatSize(backup.readBytes)}, sent ${formatSize(backup.transferredBytes)}.`;
    return { json: backup, text };
  },
});
