/** `node recover`: what it tells people before and after. */
import { type Command, Option } from 'commander';
import { ArchipelagoError } from '../../base/index.ts';
import { table } from '../../terminal/output.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import { startCommand } from './start-command.ts';

export interface Recovery {
  readonly node: string;
  /** The last entry of the registry's log that this node has. */
  readonly index: number;
  /** Of the cluster, from now on; null where nothing was changed. */
  readonly incarnation: number | null;
  /** Whose state the cluster continues from: the node's own, or the store's registry backup where that is newer. */
  readonly source: 'node' | 'store';
  /**
   * All that were members, this one first: how many entries each has known that are not here. Null for one that has
   * left no word.
   */
  readonly members: readonly { readonly name: string; readonly missing: number | null }[];
}

/** Without `acceptsLoss` it only looks. */
export type Recover = (configFile: string, acceptsLoss: boolean) => Promise<Recovery>;

export function addRecover(node: Command, session: CliSession, recover: Recover): void {
  addLeaf<{ config: string; iAcceptLoss?: true }>(node, session, {
    usage: 'recover',
    summary: 'Go on with one node that is left, when the majority is gone for good',
    details:
      'Run it on the host of that node, which must be stopped. It first tells what this node lacks of what the others knew: recover the one that lacks least. ' +
      "If the store's registry backup is newer, the node starts from that. The others are removed, and never start again.",
    options: [
      new Option('--config <file>', 'its node.toml').makeOptionMandatory(),
      new Option('--i-accept-loss', 'do it; what only the others knew is lost'),
    ],
    examples: [
      'node recover --config /srv/archipelago-data/n1/node.toml',
      'node recover --config /srv/archipelago-data/n1/node.toml --i-accept-loss',
    ],
    local: true,
    async run({ options, asJson }) {
      const found = await recover(options.config, options.iAcceptLoss === true);
      if (found.incarnation !== null)
        return { json: found, text: `${lackTable(found)}\n\n${nextSteps(found, options.config)}` };
      if (!asJson) process.stderr.write(`${lackTable(found)}\n\n`);
      throw new ArchipelagoError(
        'conflict',
        `nothing was changed: ${found.node} would be the whole cluster, and ${lackOf(found)}`,
        {
          hint: 'where no node is left that lacks less, add --i-accept-loss',
        },
      );
    },
  });
}

function lackTable({ node, members }: Recovery): string {
  const words = (missing: number | null) =>
    missing === null ? 'unknown' : missing === 0 ? 'nothing' : `${missing} changes`;
  return table(
    ['NODE', `KNEW, AND ${node} DOES NOT`],
    members.map(({ name, missing }) => [name, words(missing)]),
  );
}

function lackOf({ members, source }: Recovery): string {
  if (source === 'store') return "takes the store's registry backup, which is newer than its own log";
  const most = Math.max(...members.map(({ missing }) => missing ?? 0));
  return most === 0 ? 'lacks nothing that the others are known to have had' : `lacks ${most} changes of the registry`;
}

function nextSteps(found: Recovery, configFile: string): string {
  return [
    `${found.node} is the whole cluster now, and ${lackOf(found)}.`,
    '',
    'What to type next:',
    `  ${startCommand(configFile)}`,
    '  archipelago gc adopt              what only the store knows; nothing is collected before',
    '  archipelago cluster invite        for each new node',
  ].join('\n');
}
