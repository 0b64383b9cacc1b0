/** `archipelago cluster restore`: the command and its report. */
import { type Command, Option } from 'commander';
import type { Recovery, Restoration, Restore } from '../../../api/host/recovery.ts';
import { sheet } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { displayTime } from '../../../terminal/times.ts';
import { revokedGrantLines } from '../accounts/access.ts';
import { recoveredTokenLines } from '../accounts/token.ts';
import { keyReviewLines, unconfirmedUserLines } from '../accounts/unconfirmed-users.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { userOption } from './host-setup.ts';
import { startCommand } from './start-command.ts';

export function addRestoreCommand(cluster: Command, session: CliSession, restore: Restore): void {
  addLeaf<{ config: string; user?: string }>(cluster, session, {
    usage: 'restore [file]',
    summary: 'Restore a cluster from a registry backup after losing all nodes',
    details:
      "Run it for a new node that has never started, on a host with access to the store; the node's node.toml " +
      'must name the cluster and the store. It restores the registry backup in the store, or the given file if ' +
      'that is newer. All former nodes are permanently removed.',
    options: [new Option('--config <file>', "path to the new node's node.toml").makeOptionMandatory(), userOption()],
    examples: [
      'cluster restore --config /srv/archipelago-data/n6/node.toml',
      'cluster restore /mnt/backup/archipelago.gz --config /etc/archipelago/node.toml',
    ],
    local: true,
    async run({ args, options }) {
      const done = await restore(options.config, args[0] ?? null, options.user ?? null);
      return { json: done, text: report(done, options.config) };
    },
  });
}

function report(
  {
    node,
    savedAt,
    newerAt,
    source,
    problems,
    volumes,
    snapshots,
    sizeBytes,
    removed,
    tokens,
    revokedGrants,
    unconfirmedUsers,
    unconfirmedKeys,
    unconfirmedSignOns,
    revokedKeys,
    upgrade,
  }: Restoration,
  configFile: string,
): string {
  const facts = sheet([
    ['node', `${node}, currently the only member`],
    ['as of', displayTime(savedAt)],
    ['volumes', `${volumes}, ${formatSize(sizeBytes)}`],
    ['snapshots', String(snapshots)],
    ['removed', removed.join(', ') || '-'],
  ]);
  const outcome = source === 'store' ? 'it was restored instead' : '`gc adopt` adopts its volumes';
  return [
    facts,
    ...(newerAt === null
      ? []
      : ['', `The store has a newer registry backup than the file, as of ${displayTime(newerAt)}: ${outcome}.`]),
    ...unusedBackupLines(problems),
    ...recoveredTokenLines(tokens),
    ...revokedGrantLines(revokedGrants),
    ...unconfirmedUserLines(unconfirmedUsers),
    ...keyReviewLines({ unconfirmedKeys, unconfirmedSignOns, revokedKeys }),
    ...upgradeLines(upgrade),
    '',
    'Next steps:',
    `  ${startCommand(configFile)}`,
    '  archipelago gc adopt              adopt volumes created since the backup; GC is suspended until then',
    '  archipelago cluster invite        for each additional node',
  ].join('\n');
}

export function unusedBackupLines(problems: readonly string[] = []): string[] {
  return problems.flatMap((problem) => [
    '',
    `Not used, and possibly newer than the restored state: ${visible(problem)}`,
  ]);
}

export function upgradeLines(upgrade: Recovery['upgrade']): string[] {
  if (upgrade === undefined) return [];
  const { from, level } = upgrade;
  return [
    '',
    `The recovery raises the feature level from ${from} to ${level}. This cannot be undone:`,
    `nodes that do not support level ${level} cannot join.`,
  ];
}
