/** archipelago(1) and vlmc(1), generated from the commands' own help. */
import type { Command, Option } from 'commander';
import { makeProgram } from '../../src/gateway/cli/program.ts';
import { describeOption, examplesOf, isCommon, leavesOf, sentence, usageOf } from './command-tree.ts';

const EXIT_STATUSES = ['success', 'failure', 'usage error', 'not found', 'conflict', 'unavailable'];
const FILES = {
  '/srv/archipelago-data/NODE/node.toml':
    'The configuration of a node. Its directory also holds the Raft log and the keys.',
  '/usr/share/doc/archipelago/docs': 'The manual. Start with the pages in getting-started.',
  '/usr/share/archipelago': 'Prometheus alert rules, a Grafana dashboard and Kubernetes manifests.',
};

function escapeRoff(text: string): string {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll("'", '\\(aq')
    .replaceAll('`', '\\(ga')
    .replaceAll('"', '\\(dq')
    .replaceAll(/^\./gm, '\\&.');
}

const prose = (text: string) => escapeRoff(text).replaceAll(/\\\(ga(.+?)\\\(ga/g, '\\fB$1\\fR');
const item = (term: string, text: string) => `.TP\n\\fB${escapeRoff(term)}\\fR\n${prose(text)}`;
const optionItem = (option: Option) => item(option.flags, describeOption(option));
/** Long lines wrap, so that a narrow terminal shows them whole. */
const examples = (text: string) => ['.PP', '.RS 4', escapeRoff(text).replaceAll('\n', '\n.br\n'), '.RE'];

function page(name: string, summary: string, version: string, date: Date, body: readonly string[]): string {
  const title = `.TH ${name.toUpperCase()} 1 ${date.toISOString().slice(0, 10)} "Archipelago ${version}" "Archipelago Manual"`;
  return `${[title, '.nh', '.ad l', '.SH NAME', `${name} \\- ${summary}`, ...body].join('\n')}\n`;
}

function commandSection(command: Command): string[] {
  const options = command.options.filter((option) => !option.hidden && !isCommon(option));
  return [
    `.SS "${escapeRoff(usageOf(command))}"`,
    prose(sentence(command.description())),
    ...options.map(optionItem),
    ...examples(examplesOf(command)),
  ];
}

export async function archipelagoPage(version: string, date: Date): Promise<string> {
  const program = await makeProgram({} as never, {} as never, version);
  const leaves = leavesOf(program);
  const common = new Map(
    leaves.flatMap(({ options }) => options.filter(isCommon)).map((option) => [option.flags, option]),
  );
  return page('archipelago', 'manage distributed volumes, snapshots and object storage', version, date, [
    '.SH SYNOPSIS',
    '\\fBarchipelago\\fR \\fIcommand\\fR [\\fIoptions\\fR]',
    '.SH DESCRIPTION',
    prose(program.description()),
    '.SH OPTIONS',
    'Most commands take these options.',
    ...[...common.values()].map(optionItem),
    '.SH COMMANDS',
    ...leaves.flatMap(commandSection),
    '.SH EXIT STATUS',
    ...EXIT_STATUSES.map((meaning, status) => item(String(status), meaning)),
    '.SH FILES',
    ...Object.entries(FILES).map(([path, text]) => item(path, text)),
    '.SH SEE ALSO',
    '\\fBvlmc\\fR(1)',
  ]);
}

/** `help` is the output of `vlmc --help`. */
export function vlmcPage(version: string, date: Date, help: string): string {
  return page('vlmc', 'manage volumes with the commands of the original Archipelago', version, date, [
    '.SH SYNOPSIS',
    '\\fBvlmc\\fR \\fIcommand\\fR [\\fIoptions\\fR]',
    '.SH DESCRIPTION',
    prose(
      '`vlmc` keeps existing scripts working. `vlmc COMMAND --help` lists the arguments of a command. ' +
        'New scripts should use `archipelago volume`.',
    ),
    '.SH COMMANDS',
    ...[...help.matchAll(/^ {4}(\w+) +(.+)$/gm)].map(([, name, summary]) => item(name!, summary!)),
    '.SH SEE ALSO',
    '\\fBarchipelago\\fR(1), /usr/share/doc/archipelago/docs/reference/integrations.md',
  ]);
}
