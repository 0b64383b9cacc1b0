/** `cluster restore`: what it tells people. */
import { type Command, Option } from 'commander';
import { sheet } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { userOption } from './host-setup.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import { startCommand } from './start-command.ts';

export interface Restoration {
  readonly node: string;
  /** Of the cluster, from now on. */
  readonly incarnation: number;
  /** When what it goes on from was saved. */
  readonly savedAt: string;
  readonly volumes: number;
  readonly snapshots: number;
  readonly sizeBytes: number;
  /** When the copy in the store was saved, where that is newer than the file. */
  readonly newerAt: string | null;
  /** Where the restored state came from. */
  readonly source: 'file' | 'store';
  /** Registry backups in the store that could not be used, and why. */
  readonly problems: readonly string[];
  /** Nodes of before, removed for good. */
  readonly removed: readonly string[];
}

/** `file` null: from the copy that the store has. `user` is the value of --user. */
export type Restore = (configFile: string, file: string | null, user: string | null) => Promise<Restoration>;

export function addRestoreCommand(cluster: Command, session: CliSession, restore: Restore): void {
  addLeaf<{ config: string; user?: string }>(cluster, session, {
    usage: 'restore [file]',
    summary: 'Restore a cluster that has lost all its nodes from a registry backup',
    details:
      'For a new node that has never run, on a host that reaches the store; its node.toml names the cluster and the store. It restores the registry backup ' +
      'in the store, or the file if that is newer. All nodes of before are removed for good.',
    options: [new Option('--config <file>', "the new node's node.toml").makeOptionMandatory(), userOption()],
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
  { node, savedAt, newerAt, source, problems, volumes, snapshots, sizeBytes, removed }: Restoration,
  configFile: string,
): string {
  const facts = sheet([
    ['node', `${node}, the whole cluster for now`],
    ['as of', savedAt],
    ['volumes', `${volumes}, ${formatSize(sizeBytes)}`],
    ['snapshots', String(snapshots)],
    ['removed', removed.join(', ') || '-'],
  ]);
  const outcome = source === 'store' ? 'it was restored instead' : '`gc adopt` adopts its volumes';
  return [
    facts,
    ...(newerAt === null
      ? []
      : ['', `The store has a newer registry backup than the file, as of ${newerAt}: ${outcome}.`]),
    ...problems.flatMap((problem) => ['', `Not used, and possibly newer than the restored state: ${visible(problem)}`]),
    '',
    'What to type next:',
    `  ${startCommand(configFile)}`,
    '  archipelago gc adopt              what was made since then; collection is off until it is done',
    '  archipelago cluster invite        for each further node',
  ].join('\n');
}
