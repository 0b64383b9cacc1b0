/** The CLI: commands, usage errors and exit statuses. */

import { Command, CommanderError } from 'commander';
import type { CliHandlers } from '../../api/host/commands.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { printError, watchOutput } from '../../terminal/output.ts';
import { COMMAND_MODULES, modulesFor } from './commands.ts';
import { assignHelpGroups, HELP_CONFIGURATION } from './help.ts';
import { type CliSession, type CliSetup, jsonOption, nodeOptions, wantsJson } from './leaf.ts';
import { translateOutputOption } from './options/output-option.ts';
import { warnOfRepeatedOptions } from './options/repeated-options.ts';
import { forCommandLine, usageError } from './usage-errors.ts';

export interface CliContext extends CliSetup {
  clock: Clock;
}

/** Runs one command line, given without the program name. Resolves to the exit status. */
export async function runCli(
  given: readonly string[],
  context: CliContext,
  modules = modulesFor(given),
): Promise<number> {
  const allPrinted = watchOutput();
  const session: CliSession = { clock: context.clock, exitStatus: 0 };
  const program = await makeProgram(session, context.handlers, context.version, modules);
  const args = translateOutputOption(program, given);
  const asJson = wantsJson(args);
  warnOfRepeatedOptions(program, asJson);
  try {
    await program.parseAsync(args, { from: 'user' }).catch((error) => {
      // Commander also throws after printing the help or the version.
      if (!(error instanceof CommanderError) || error.exitCode !== 0) throw error;
    });
    await allPrinted();
    return session.exitStatus;
  } catch (error) {
    // The advice for an unknown word may name any command. No action has run.
    if (isUnknownWord(error) && modules !== COMMAND_MODULES) return runCli(given, context, COMMAND_MODULES);
    const coded =
      error instanceof CommanderError ? usageError(error, program) : forCommandLine(codedError(error), program);
    printError(coded, asJson);
    return coded.exitStatus;
  }
}

const isUnknownWord = (error: unknown) =>
  error instanceof CommanderError && ['archipelago.command', 'commander.unknownOption'].includes(error.code);

function codedError(error: unknown): ArchipelagoError {
  if ((error as NodeJS.ErrnoException | null)?.syscall !== 'uv_cwd')
    return ArchipelagoError.from(error, 'internal error');
  return new ArchipelagoError('not-found', 'the current directory no longer exists', {
    cause: error,
    hint: 'change to another directory',
  });
}

export async function makeProgram(
  session: CliSession,
  handlers: CliHandlers,
  version: string,
  modules = COMMAND_MODULES,
): Promise<Command> {
  const program = new Command('archipelago')
    .description(
      'Distributed block and object storage: ' +
        'thin-provisioned volumes, snapshots and copy-on-write clones, served over NBD by any node of a cluster.',
    )
    .version(version, '-V, --version', 'print the version')
    .helpOption('-h, --help', 'show this help')
    .helpCommand(false)
    .configureHelp(HELP_CONFIGURATION)
    .addOption(jsonOption().hideHelp())
    .exitOverride()
    // runCli prints usage errors itself, as text or JSON.
    .configureOutput({ outputError: () => undefined });
  // These options are also accepted before the command name. Each command lists them in its own help.
  for (const option of nodeOptions()) program.addOption(option.hideHelp());
  for (const add of await Promise.all(modules.map(({ load }) => load()))) add(program, session, { handlers, version });
  program.addHelpText(
    'after',
    `
Examples:
  archipelago up --detach
  archipelago volume create disk1 --size 10G
  qemu-img info "$(archipelago volume uri disk1)"

Every \`ls\` is also called \`list\`, and every \`rm\` also \`remove\`.
\`-o json\` is the same as \`--json\`.

Exit status: 0 success, 1 failure, 2 usage error, 3 not found, 4 conflict,
5 unavailable.`,
  );
  for (const command of [program, ...program.commands]) {
    requireSubcommand(command);
    assignHelpGroups(command);
  }
  return program;
}

/**
 * Makes a missing subcommand a usage error, like an unknown one. Commander would print the help and fail without a
 * message.
 */
function requireSubcommand(command: Command): void {
  if (command.commands.length === 0) return;
  command.action(() => {
    const [unknown] = command.args;
    command.error(unknown === undefined ? 'missing command' : `unknown command '${unknown}'`, {
      code: 'archipelago.command',
    });
  });
  command.allowExcessArguments();
}
