/** Declaration of commands: arguments, options, examples, the action, and the printing of its result. */
import { type Command, Option } from 'commander';
import type { AdminClient, AdminRequest } from '../../api/client/client.ts';
import { lazyRequest } from '../../api/client/lazy-request.ts';
import { connect, currentContext, refuseRemote } from '../../api/client/locate.ts';
import type { CliHandlers } from '../../api/host/commands.ts';
import type { Clock } from '../../base/index.ts';
import { printResult, printWaitNotice, type Result } from '../../terminal/output.ts';

export interface GlobalOptions {
  json?: true;
  socket?: string;
  node?: string;
}

/** The context of a command's action. */
export interface CommandContext<O> {
  args: readonly string[];
  /** The values of a variadic last argument. */
  rest: readonly string[];
  options: O & GlobalOptions;
  clock: Clock;
  asJson: boolean;
  /** Calls the admin API. The node is located only on use, so that argument errors are reported first. */
  api: AdminRequest;
  client(): Promise<AdminClient>;
}

export interface LeafCommand<O> {
  /** Name and arguments, in commander's syntax. */
  usage: string;
  /** Other names of the command, besides those that every command of this name has. */
  aliases?: readonly string[];
  summary: string;
  /** Help text that follows the summary, in full sentences. */
  details?: string;
  options?: readonly Option[];
  /** Example command lines. `archipelago` is prepended unless the line already contains it. */
  examples: readonly string[];
  /** The command runs if the arguments name no other command of its group. */
  isDefault?: true;
  /** The command contacts no node, and so has no --socket or --node option. */
  local?: true;
  /** The command uses the sockets or devices of this host, so it refuses to run against ARCHIPELAGO_URL. */
  hostOnly?: true;
  /** --node is a request parameter, and does not select the node to connect to. */
  nodeIsParameter?: true;
  /** The command changes the state of the node that it connects to. By default, that is the first that responds. */
  actsOnNode?: true;
  /** Resolves to null if the action has printed its own output. */
  run(call: CommandContext<O>): Promise<Result | null>;
}

/** State shared by all actions of one CLI run. */
export interface CliSession {
  clock: Clock;
  exitStatus: number;
}

/** What the executable gives to the commands. */
export interface CliSetup {
  handlers: CliHandlers;
  version: string;
}

const ALIASES: Readonly<Record<string, readonly string[]>> = { ls: ['list'], rm: ['remove'], remove: ['rm'] };

export const COMMON_HEADING = 'Common options:';

export function jsonOption(): Option {
  return new Option('--json', 'print the result and errors as JSON').helpGroup(COMMON_HEADING);
}

export function nodeOptions(): Option[] {
  return [
    new Option(
      '--socket <path>',
      'admin socket of the node (default: $ARCHIPELAGO_URL with $ARCHIPELAGO_TOKEN, then $ARCHIPELAGO_SOCKET, ' +
        'then ./archipelago-data, then the node of this host)',
    ).helpGroup(COMMON_HEADING),
    new Option(
      '--node <name>',
      'node to connect to, if there are several (default: the first that is ready)',
    ).helpGroup(COMMON_HEADING),
  ];
}

export function addLeaf<O extends object>(parent: Command, session: CliSession, leaf: LeafCommand<O>): Command {
  const command = parent
    .command(leaf.usage, { isDefault: leaf.isDefault === true })
    .summary(leaf.summary)
    .description(leaf.details === undefined ? leaf.summary : `${leaf.summary}. ${leaf.details}`);
  command.aliases([...(ALIASES[command.name()] ?? []), ...(leaf.aliases ?? [])]);
  for (const option of leaf.options ?? []) command.addOption(option);
  for (const option of [jsonOption(), ...(leaf.local === true ? [] : nodeOptions())]) {
    if (!command.options.some((own) => own.long === option.long)) command.addOption(option);
  }
  command.addHelpOption(new Option('-h, --help', 'show this help').helpGroup(COMMON_HEADING));
  command.helpCommand(false);
  const examples = leaf.examples
    .map((example) => `  ${/(^|\| |\$\()archipelago /.test(example) ? '' : 'archipelago '}${example}`)
    .join('\n');
  command.addHelpText('after', `\nExamples:\n${examples}`);
  command.action(async () => {
    const options = command.optsWithGlobals() as O & GlobalOptions;
    if (leaf.hostOnly) refuseRemote(pathOf(command), options, currentContext());
    const given: readonly unknown[] = command.processedArgs;
    const last = given.at(-1);
    const { node, ...anyNode } = options;
    const target = {
      ...anyNode,
      ...(leaf.nodeIsParameter !== true && { node }),
      actsOnNode: leaf.actsOnNode,
      onWait: options.json ? undefined : printWaitNotice,
    };
    const client = () => connect(target, session.clock, currentContext());
    const result = await leaf.run({
      args: given.filter((arg): arg is string => typeof arg === 'string'),
      rest: Array.isArray(last) ? (last as string[]) : [],
      options,
      clock: session.clock,
      asJson: options.json === true,
      client,
      api: lazyRequest(client),
    });
    if (result === null) return;
    printResult(result, options.json === true);
    session.exitStatus = result.exitStatus ?? 0;
  });
  return command;
}

/** Finds a subcommand by its name or an alias. */
export function subcommandOf(parent: Command, word: string): Command | undefined {
  return parent.commands.find((each) => each.name() === word || each.aliases().includes(word));
}

export function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

/** Adds a command that only groups subcommands. */
export function addGroup(parent: Command, name: string, summary: string): Command {
  return parent
    .command(name)
    .summary(summary)
    .description(summary)
    .helpOption('-h, --help', 'show this help')
    .helpCommand(false);
}

/** Scans the raw arguments, because options are unavailable when parsing fails. */
export function wantsJson(args: readonly string[]): boolean {
  const end = args.indexOf('--');
  return /(^|\0)(--|-o[=\0]?|--output[=\0])json(\0|$)/.test((end === -1 ? args : args.slice(0, end)).join('\0'));
}
