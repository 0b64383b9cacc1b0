/** `archipelago backup restore`. */
import { Option } from 'commander';
import type { RestoredVolume } from '../../../api/restore-views.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import type { CommandContext, LeafCommand } from '../leaf.ts';
import { progressOption } from '../transfer-commands.ts';
import { warnOfUnknownAccounts } from '../unknown-accounts.ts';
import { checkedName } from '../volume-names.ts';
import { asOfOption, bandwidthOption, EXAMPLE_ID, type FromOptions, targetOptions } from './options.ts';
import { runOnTarget, warn } from './runner.ts';

interface RestoreFlags extends FromOptions {
  account?: string;
  group?: string;
  suffix?: string;
  withSettings?: true;
  withAccess?: true;
  iAcceptLoss?: true;
}

type Call = CommandContext<RestoreFlags>;

export const restoreCommand = (): LeafCommand<RestoreFlags> => ({
  usage: 'restore [id] [name]',
  summary: 'Restore a backup as a new volume',
  details:
    'The id may be latest:VOLUME, and the backup may come from any cluster. Every chunk is verified, and a failed or ' +
    'interrupted restore leaves no volume. A warning names the settings that the volume did not get.',
  options: [
    ...targetOptions('--from'),
    new Option('--account <account>', "account that may read the volume's snapshots as objects (default: none)"),
    new Option('--group <group>', "restore a group snapshot, by its id or suffix, or by a member's backup id"),
    new Option('--suffix <suffix>', 'with --group: append this to the name of each volume'),
    new Option('--with-settings', 'also restore labels, I/O limits and protection'),
    new Option('--with-access', 'also restore access grants'),
    new Option('--i-accept-loss', 'restore damaged and missing chunks as zeros, and list them'),
    asOfOption(),
    bandwidthOption(),
    progressOption(),
  ],
  examples: [
    `backup restore ${EXAMPLE_ID} disk1-restored --from /mnt/backups`,
    'backup restore latest:disk1 disk1 --with-settings --from /mnt/backups',
    'backup restore --group before-upgrade --suffix .old --from /mnt/backups',
  ],
  async run(call) {
    const { group } = call.options;
    const json = await (group === undefined ? restoreOne(call) : restoreGroup(call, group));
    const volumes = [json].flat();
    // With ARCHIPELAGO_URL, a node of version 0.4.0 returns only the volume.
    warn(volumes.flatMap(({ warnings = ['the volume has no labels, so no schedule covers it'] }) => warnings));
    await warnOfUnknownAccounts(call);
    return { json, text: volumes.map((volume) => describeRestore(volume, call.args[0])).join('\n') };
  },
});

const misuse = (message: string) =>
  new ArchipelagoError('invalid-argument', message, { hint: 'see `archipelago backup restore --help`' });

function optionsOf({ options: { account, withSettings, withAccess, iAcceptLoss } }: Call) {
  return { account, withSettings, withAccess, acceptLoss: iAcceptLoss };
}

function restoreOne(call: Call): Promise<RestoredVolume> {
  const [id, name] = call.args;
  if (id === undefined || name === undefined) throw misuse(`missing required argument '${id ? 'name' : 'id'}'`);
  if (call.options.suffix !== undefined) throw misuse('--suffix needs --group');
  const request = { id, name: checkedName(name), ...optionsOf(call) };
  return runOnTarget(call, call.options.from, {
    title: `Restoring ${name}`,
    noun: 'the restore',
    job: { kind: 'backup-restore', subject: name },
    remote: (target) => call.api('restoreBackup', { body: { ...request, ...target } }),
    async local(context) {
      const engine = await import('../../../backup/restore.ts');
      return engine.restoreBackup(request, { ...context, client: await call.client() });
    },
  });
}

function restoreGroup(call: Call, group: string): Promise<RestoredVolume[]> {
  if (call.args[0] !== undefined) throw misuse('--group takes no backup id or name; --suffix changes the names');
  const request = { group, suffix: call.options.suffix, ...optionsOf(call) };
  return runOnTarget(call, call.options.from, {
    title: `Restoring ${group}`,
    noun: 'the restore',
    job: { kind: 'backup-restore-group', subject: group },
    remote: (target) => call.api('restoreGroup', { body: { ...request, ...target } }),
    async local(context) {
      const engine = await import('../../../backup/restore.ts');
      return engine.restoreGroup(request, { ...context, client: await call.client() });
    },
  });
}

function describeRestore({ backup, name, size, lostRanges = [] }: RestoredVolume, requested?: string): string {
  const restored = `Restored backup ${backup ?? requested} as '${visible(name)}', ${formatSize(size)}.`;
  if (lostRanges.length === 0) return restored;
  const lostBytes = lostRanges.reduce((sum, { length }) => sum + length, 0);
  return [
    restored,
    `Lost ${formatSize(lostBytes)}, which reads as zeros. Check the volume's file system. The lost ranges, in bytes:`,
    ...lostRanges.map(({ offset, length }) => `  offset ${offset}, length ${length}`),
  ].join('\n');
}
