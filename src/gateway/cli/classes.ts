/** `archipelago class …`: the storage classes of a Ceph cluster. */
import { type Command, Option } from 'commander';
import type { ClassView } from '../../api/classes.ts';
import { refuseProblem, s3ClassProblem } from '../../base/index.ts';
import { table, warn } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { addGroup, addLeaf, type CliSession } from './leaf.ts';
import { checkedClass } from './options/classes.ts';

/** A removal may wait for a full scan of the store. */
const REMOVAL_TIMEOUT_MS = 24 * 3_600_000;

export function addClassCommands(program: Command, session: CliSession): void {
  const group = addGroup(program, 'class', 'Manage storage classes, which put data in different Ceph pools');
  addLeaf(group, session, {
    usage: 'ls',
    summary: 'List the classes with their pools and space',
    examples: ['class ls', 'class ls --json'],
    async run({ api }) {
      const classes = await api('listClasses');
      return { json: classes, text: classTable(classes) };
    },
  });
  addLeaf<{ pool: string; s3Name?: string }>(group, session, {
    usage: 'create <name>',
    summary: 'Add a class on a Ceph pool',
    details:
      "The pool must exist, and hold neither the maps nor another class. Each node's key is tested. Versions before " +
      '0.8.0 refuse a store that has had a class. See docs/guides/classes.md.',
    options: [
      new Option('--pool <pool>', 'Ceph pool for the data').makeOptionMandatory(),
      new Option('--s3-name <name>', 'storage class by which S3 clients select it, such as STANDARD_IA'),
    ],
    examples: ['class create fast --pool ssd', 'class create cold --pool blocks-ec --s3-name STANDARD_IA'],
    async run({ args, options: { pool, s3Name }, api }) {
      if (s3Name !== undefined) refuseProblem(`--s3-name '${s3Name}'`, s3ClassProblem(s3Name));
      const view = await api('createClass', { body: { name: checkedClass(args[0]!), pool, s3Name } });
      warn(view.warnings);
      const verb = view.created ? 'Created' : 'Ensured';
      return { json: view, text: `${verb} class '${view.name}' on the pool '${visible(pool)}'.` };
    },
  });
  addLeaf<{ iAcceptLoss?: true }>(group, session, {
    usage: 'rm <name>',
    summary: 'Remove a class that is unused and empty',
    details:
      'Delete a pool only after this command has succeeded. If the pool is not empty, the command first collects ' +
      'the garbage. It counts the data that clones have inherited, stored objects and the trash.',
    options: [new Option('--i-accept-loss', 'remove a class whose pool is gone, with whatever data it had')],
    examples: ['class rm cold'],
    async run({ args, options, api }) {
      const input = { name: checkedClass(args[0]!), query: { acceptLoss: options.iAcceptLoss } };
      const removed = await api('removeClass', input, { timeoutMs: REMOVAL_TIMEOUT_MS });
      const text = `Removed class '${removed.name}'. This cluster no longer uses the pool '${visible(removed.pool)}'.`;
      return { json: removed, text };
    },
  });
}

function classTable(classes: readonly ClassView[]): string {
  const size = (bytes: number | null) => (bytes === null ? '?' : formatSize(bytes));
  const rows = classes.map(({ name, pool, s3Name, state, volumes, usedBytes, availableBytes }) => [
    state === 'ready' ? name : `${name} (${state})`,
    visible(pool ?? '-'),
    s3Name ?? '-',
    String(volumes),
    size(usedBytes),
    size(availableBytes),
  ]);
  return table(['NAME', 'POOL', 'S3 NAME', 'VOLUMES', 'USED', 'AVAILABLE'], rows, ['VOLUMES', 'USED', 'AVAILABLE']);
}
