/** Generates docs/reference/cli.md from the command definitions. */
import type { Command, Option } from 'commander';
import {
  describeOption,
  examplesOf,
  isCommon,
  leavesOf,
  sentence,
  usageOf,
} from '../../../scripts/package/command-tree.ts';
import { makeProgram } from '../../../src/gateway/cli/program.ts';

const INTRODUCTION = `# Commands

\`archipelago COMMAND --help\` prints the same text in a terminal. Every \`ls\` is also called \`list\`, and every
\`rm\` also \`remove\`. [Conventions](cli-conventions.md) covers sizes, durations, repeated options and tables.
Exit status: 0 success, 1 failure, 2 usage error, 3 not found, 4 conflict, 5 unavailable.

\`$ARCHIPELAGO_RUN_DIR\` replaces \`/run/archipelago\` and \`/srv/archipelago-data\` as the last place
where a command looks for a node.

This page is generated from the command definitions in \`src/gateway/cli\`; a test keeps it up to date.
`;

export async function renderManual(): Promise<string> {
  const program = await makeProgram({} as never, {} as never, '0.0.0');
  const leaves = leavesOf(program);
  const common = new Map<string, Option>();
  for (const { options } of leaves) for (const option of options.filter(isCommon)) common.set(option.flags, option);
  const groups = new Map<string, Command[]>();
  for (const leaf of leaves) {
    const group = leaf.parent === program ? '' : (leaf.parent?.name() ?? '');
    groups.set(group, [...(groups.get(group) ?? []), leaf]);
  }
  const commonOptions = `Most commands also accept these options:\n\n${tableOf([...common.values()])}`;
  const alone = groups.get('') ?? [];
  groups.delete('');
  const sections = [...groups].map(([name, commands]) => `## ${name}\n\n${commands.map(entryOf).join('\n\n')}`);
  const others = `## Others\n\n${alone.map(entryOf).join('\n\n')}`;
  return `${[INTRODUCTION.trimEnd(), commonOptions, ...sections, others].join('\n\n')}\n`;
}

function entryOf(command: Command): string {
  const own = command.options.filter((option) => !option.hidden && !isCommon(option));
  const examples = `\`\`\`sh\n${examplesOf(command)}\n\`\`\``;
  return [
    `### \`${usageOf(command)}\``,
    sentence(command.description()),
    ...(own.length > 0 ? [tableOf(own)] : []),
    examples,
  ].join('\n\n');
}

function tableOf(options: readonly Option[]): string {
  const rows = options.map((option) => `| \`${option.flags}\` | ${describeOption(option).replaceAll('|', '\\|')} |`);
  return ['| Option | Description |', '|---|---|', ...rows].join('\n');
}
