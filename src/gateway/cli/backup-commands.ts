/** `archipelago backup`: incremental backups of volumes. The implementation is imported lazily. */
import { type Command, Option } from 'commander';
import type { BackupRemoval, BackupVerification, BackupView } from '../../api/backup-views.ts';
import { plural } from '../../base/index.ts';
import { printDiagnostic, type Result, table } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { formatTime } from '../../terminal/times.ts';
import type { BackupCall } from './backup-runner.ts';
import { addGroup, addLeaf, type CliSession, type LeafCommand } from './leaf.ts';
import { progressOption } from './transfer-commands.ts';
import { warnOfUnknownAccounts } from './unknown-accounts.ts';
import { checkedName } from './volume-names.ts';

const EXAMPLE_ID = '5f3a9c2e81d04b67';

interface FromOptions {
  from: string;
  progress?: 'json';
}

export function addBackupCommands(program: Command, session: CliSession): void {
  const backup = addGroup(program, 'backup', 'Back up volumes to a directory or an S3 bucket, and restore them');
  addLeaf(backup, session, createCommand());
  for (const leaf of [listCommand(), restoreCommand(), verifyCommand(), removeCommand(), pruneCommand()])
    addLeaf(backup, session, leaf);
}

const targetOption = (flag: string) =>
  new Option(`${flag} <target>`, 'a directory, or s3://BUCKET/PREFIX').makeOptionMandatory();

const runnerOf = async (call: BackupCall, target: string, title: string) =>
  (await import('./backup-runner.ts')).backupRunner(call, target, title);

const createCommand = (): LeafCommand<{ to: string; full?: true; progress?: 'json' }> => ({
  usage: 'create <volume>',
  summary: 'Back up a volume or snapshot',
  details:
    'The backup is crash-consistent, and I/O continues. Only the changes since the last backup to this target are ' +
    'read, but each backup restores by itself. For that, the volume keeps one snapshot per target. S3 settings come ' +
    'from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL, or from an AWS profile. With ' +
    'ARCHIPELAGO_URL, the node accesses the target, with its own files and S3 settings.',
  options: [
    targetOption('--to'),
    new Option('--full', 'read all data; chunks that the target has are still not sent again'),
    progressOption(),
  ],
  examples: ['backup create disk1 --to /mnt/backups', 'backup create disk1@monday --to s3://backups/cluster1'],
  async run(call) {
    const volume = checkedName(call.args[0]!, 'volume');
    const runner = await runnerOf(call, call.options.to, `Backing up ${volume}`);
    const backup = await runner.create({ volume, full: call.options.full });
    warn(backup.warnings);
    const text =
      `Created backup ${backup.id} of '${visible(volume)}' with ${formatSize(backup.dataBytes)} of data: ` +
      `read ${formatSize(backup.readBytes)}, sent ${formatSize(backup.transferredBytes)}.`;
    return { json: backup, text };
  },
});

const listCommand = (): LeafCommand<FromOptions> => ({
  usage: 'ls [volume]',
  summary: 'List the backups in a target, oldest first',
  details: 'A warning names each manifest that is damaged or has a newer format. Needs no cluster.',
  options: [targetOption('--from')],
  examples: ['backup ls --from /mnt/backups', 'backup ls disk1 --from s3://backups/cluster1 --json'],
  async run(call) {
    const [name] = call.args;
    const list = await (await runnerOf(call, call.options.from, 'Listing')).list();
    warn(list.unreadable.map(({ problem }) => problem));
    const backups = list.backups.filter(({ volume, volumeId }) => [undefined, volume, `id:${volumeId}`].includes(name));
    return { json: backups, text: backups.length === 0 ? 'No backups.' : backupTable(backups) };
  },
});

const restoreCommand = (): LeafCommand<FromOptions & { account?: string }> => ({
  usage: 'restore <id> <name>',
  summary: 'Restore a backup as a new volume',
  details:
    'The backup may come from any cluster. Every chunk is verified, and a failed or interrupted restore leaves no ' +
    'volume. The volume gets none of the original labels.',
  options: [
    targetOption('--from'),
    new Option('--account <account>', "account that may read the volume's snapshots as objects (default: none)"),
    progressOption(),
  ],
  examples: [`backup restore ${EXAMPLE_ID} disk1-restored --from /mnt/backups`],
  async run(call) {
    const [id, name] = [call.args[0]!, checkedName(call.args[1]!)];
    const runner = await runnerOf(call, call.options.from, `Restoring ${name}`);
    const volume = await runner.restore({ id, name, account: call.options.account });
    await warnOfUnknownAccounts(call);
    return { json: volume, text: `Restored backup ${id} as '${visible(volume.name)}', ${formatSize(volume.size)}.` };
  },
});

const verifyCommand = (): LeafCommand<FromOptions> => ({
  usage: 'verify [ids...]',
  summary: 'Read and verify some or all backups',
  details:
    'Damaged and missing chunks are named, and the exit status is then 1. The next backup that contains such a ' +
    'chunk sends it again, which also repairs the older backups. Needs no cluster.',
  options: [targetOption('--from'), progressOption()],
  examples: ['backup verify --from /mnt/backups', `backup verify ${EXAMPLE_ID} --from s3://backups/cluster1`],
  async run(call) {
    const result = await (await runnerOf(call, call.options.from, 'Verifying')).verify(call.rest);
    warn(result.warnings);
    return { json: result, text: verificationReport(result), exitStatus: result.ok ? 0 : 1 };
  },
});

const removeCommand = (): LeafCommand<FromOptions> => ({
  usage: 'rm <ids...>',
  summary: 'Remove backups permanently, and the chunks that no other backup needs',
  details: 'Any backup can be removed, also while others are being created or restored. Needs no cluster.',
  options: [targetOption('--from'), progressOption()],
  examples: [`backup rm ${EXAMPLE_ID} --from /mnt/backups`],
  run: async (call) => removalResult(await (await runnerOf(call, call.options.from, 'Removing')).remove(call.rest)),
});

const pruneCommand = (): LeafCommand<FromOptions> => ({
  usage: 'prune',
  summary: 'Delete the chunks that interrupted backups and removals have left',
  details: 'No backup is removed. `backup rm` includes this step. Needs no cluster.',
  options: [targetOption('--from'), progressOption()],
  examples: ['backup prune --from /mnt/backups'],
  run: async (call) => removalResult(await (await runnerOf(call, call.options.from, 'Pruning')).remove([])),
});

function warn(warnings: readonly string[]): void {
  for (const warning of warnings) printDiagnostic(`warning: ${visible(warning)}`, 'warn');
}

function backupTable(backups: readonly BackupView[]): string {
  const rows = backups.map(({ id, volume, snapshotAt, size, dataBytes, schedule }) => [
    id,
    volume,
    formatTime(snapshotAt),
    formatSize(size),
    formatSize(dataBytes),
    schedule?.name ?? '-',
  ]);
  return table(
    ['ID', 'VOLUME', 'TIME', 'SIZE', 'DATA', 'SCHEDULE'],
    rows,
    ['SIZE', 'DATA'],
    ['SIZE', 'DATA', 'SCHEDULE'],
  );
}

function verificationReport({ backups, chunks, readBytes }: BackupVerification): string {
  const damaged = backups.filter(({ ok }) => !ok);
  const details = damaged.flatMap(({ id, problems, damagedChunks }) => [
    `Backup ${id} cannot be restored:`,
    ...problems.map((problem) => `  ${visible(problem)}`),
    ...(damagedChunks > problems.length ? [`  and ${damagedChunks - problems.length} more`] : []),
  ]);
  const amount = `${plural(backups.length, 'backup')} (${plural(chunks, 'chunk')}, ${formatSize(readBytes)})`;
  return [...details, `Verified ${amount}: ${damaged.length || 'none'} damaged.`].join('\n');
}

function removalResult(removal: BackupRemoval): Result {
  const { removed, removedChunks, freedBytes, warnings } = removal;
  warn(warnings);
  const backups = removed.length === 0 ? '' : `${plural(removed.length, 'backup')} and `;
  const text = `Removed ${backups}${plural(removedChunks, 'unused chunk')}, which freed ${formatSize(freedBytes)}.`;
  return { json: removal, text };
}
