/** The CLI: commands, usage errors and exit statuses. */

import { Command, CommanderError } from 'commander';
import type { CliHandlers } from '../../api/host/commands.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { printError, watchOutput } from '../../terminal/output.ts';
import { addAccessCommands } from './accounts/access.ts';
import { addAccountCommands } from './accounts/account.ts';
import { addTokenCommands } from './accounts/token.ts';
import { addBackupCommands } from './backup/commands.ts';
import { addCacheCommands } from './cache.ts';
import { addBackupCommand } from './cluster/backup.ts';
import { addClusterCommands } from './cluster/cluster.ts';
import { addMemberCommands } from './cluster/members.ts';
import { addRestoreCommand } from './cluster/restore.ts';
import { addRotateSecretCommand } from './cluster/rotate-secret.ts';
import { addCompletion } from './completion.ts';
import { addDashboardCommand } from './dashboard.ts';
import { addEventsCommand } from './events.ts';
import { addGcCommands } from './gc.ts';
import { addDoctorCommand } from './health/doctor.ts';
import { addHealthCommands } from './health/health.ts';
import { addStatusCommand } from './health/status.ts';
import { assignHelpGroups, HELP_CONFIGURATION } from './help.ts';
import { addCsiCommand } from './integrations/csi.ts';
import { addGanetiCommands } from './integrations/ganeti.ts';
import { addKubernetesCommands } from './integrations/kubernetes.ts';
import { addOpenStackCommands } from './integrations/openstack.ts';
import { addJobCommands } from './jobs.ts';
import { addGroup, type CliSession, jsonOption, nodeOptions, wantsJson } from './leaf.ts';
import { addKeyCommands } from './objects/keys.ts';
import { addLoginCommands } from './objects/login.ts';
import { addObjectCommands } from './objects/objects.ts';
import { addShareCommands } from './objects/share.ts';
import { addSyncCommand } from './objects/sync.ts';
import { translateOutputOption } from './options/output-option.ts';
import { warnOfRepeatedOptions } from './options/repeated-options.ts';
import { addScheduleCommands } from './schedules/schedule.ts';
import { addHashCommand, addScrubCommands } from './scrub.ts';
import { addStandbyCommands } from './standby/commands.ts';
import { addStoreKeyCommands } from './store-keys.ts';
import { addTopCommand } from './top/top.ts';
import { addTransferCommands } from './transfer/commands.ts';
import { forCommandLine, usageError } from './usage-errors.ts';
import { addVersionCommand } from './version.ts';
import { addDiffCommand } from './volumes/diff.ts';
import { addLimitCommand } from './volumes/io-limits.ts';
import { addMappingCommands } from './volumes/mapping.ts';
import { addSnapshotGroupCommand } from './volumes/snapshot-group.ts';
import { addProtectCommands, addTrashCommands } from './volumes/trash.ts';
import { addUsageCommand } from './volumes/usage.ts';
import { addVolumeCommands } from './volumes/volume.ts';

export interface CliContext {
  handlers: CliHandlers;
  clock: Clock;
  version: string;
}

/** Runs one command line, given without the program name. Resolves to the exit status. */
export async function runCli(given: readonly string[], { handlers, clock, version }: CliContext): Promise<number> {
  const allPrinted = watchOutput();
  const session: CliSession = { clock, exitStatus: 0 };
  const program = makeProgram(session, handlers, version);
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
    const coded =
      error instanceof CommanderError ? usageError(error, program) : forCommandLine(codedError(error), program);
    printError(coded, asJson);
    return coded.exitStatus;
  }
}

function codedError(error: unknown): ArchipelagoError {
  if ((error as NodeJS.ErrnoException | null)?.syscall !== 'uv_cwd')
    return ArchipelagoError.from(error, 'internal error');
  return new ArchipelagoError('not-found', 'the current directory no longer exists', {
    cause: error,
    hint: 'change to another directory',
  });
}

export function makeProgram(session: CliSession, handlers: CliHandlers, version: string): Command {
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
  const volume = addGroup(program, 'volume', 'Manage volumes, snapshots and clones');
  addVolumeCommands(volume, session);
  addTransferCommands(volume, session);
  addSnapshotGroupCommand(volume, session);
  addLimitCommand(volume, session);
  addProtectCommands(volume, session);
  addUsageCommand(volume, session);
  addDiffCommand(volume, session);
  addHashCommand(volume, session);
  addMappingCommands(volume, session);
  const cluster = addClusterCommands(program, session, handlers);
  addMemberCommands(cluster, session, handlers);
  addBackupCommand(cluster, session);
  addRestoreCommand(cluster, session, handlers.restore);
  addRotateSecretCommand(cluster, session);
  addBackupCommands(program, session);
  addStatusCommand(program, session);
  addHealthCommands(program, session);
  addDashboardCommand(program, session);
  addDoctorCommand(program, session, handlers.doctor);
  addEventsCommand(program, session);
  addTopCommand(program, session);
  addJobCommands(program, session);
  addScheduleCommands(program, session);
  addStandbyCommands(program, session);
  addTrashCommands(program, session);
  addGcCommands(program, session);
  addScrubCommands(program, session);
  addCacheCommands(program, session);
  addStoreKeyCommands(program, session);
  addAccountCommands(addGroup(program, 'account', 'Manage object storage accounts and users'), session);
  addTokenCommands(program, session);
  addAccessCommands(program, session);
  addLoginCommands(program, session);
  addKeyCommands(program, session);
  addObjectCommands(program, session);
  addSyncCommand(program, session);
  addShareCommands(program, session);
  addGanetiCommands(program, session);
  addCsiCommand(program, session, version);
  addKubernetesCommands(program, session, handlers);
  addOpenStackCommands(program, session);
  addCompletion(program, session);
  addVersionCommand(program, session, version);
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
