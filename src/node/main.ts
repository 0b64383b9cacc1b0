/** The executable. It gives the CLI the commands that start and stop daemons, and imports each one lazily. */
import { fileURLToPath } from 'node:url';
import type { CliHandlers, StartOptions } from '../api/host/commands.ts';
import { installation } from '../base/index.ts';
import { systemClock } from '../daemon/clock.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { CONTROL_NODE_FLAGS } from '../daemon/flags.ts';
import { stopOnlyAtTerminalHangup } from '../daemon/hangup.ts';
import { VERSION as version } from '../daemon/version.ts';
import { runCli } from '../gateway/cli/run.ts';
import type { Executable } from '../setup/local/commands.ts';

const executable: Executable = {
  clock: systemClock,
  version,
  // The launcher, not this file: it selects the right Node and prepares it for an installed package.
  command: [
    process.execPath,
    ...CONTROL_NODE_FLAGS,
    fileURLToPath(new URL('../../bin/archipelago.js', import.meta.url)),
  ],
  async makeIdentity(path) {
    // This import loads libp2p's key code, which only the first `up` needs.
    const { loadOrCreateIdentity } = await import('../net/index.ts');
    return (await loadOrCreateIdentity(path)).peerId;
  },
};

let hasFailedToStart = false;

/** Loads the configuration and switches to the node's user, for commands that write to its directory or store. */
async function loadAsNodeUser(configFile: string): Promise<NodeConfig> {
  const [{ loadConfig }, { becomeNodeUser }] = await Promise.all([
    import('../daemon/config.ts'),
    import('../daemon/users.ts'),
  ]);
  const config = loadConfig(configFile);
  becomeNodeUser(config);
  return config;
}

/** Runs a process that may have opened handles when its start fails. */
async function runDaemon(run: () => Promise<void>): Promise<void> {
  stopOnlyAtTerminalHangup();
  try {
    await run();
  } catch (error) {
    hasFailedToStart = true;
    throw error;
  }
}

/** `load` is called once the modules are loaded, because the node's user may be unable to read them. */
async function startNode(load: () => Promise<NodeConfig>, options: StartOptions): Promise<void> {
  const [{ checkTokenFile }, { openLog }, { runControlProcess }, { checkMutualTls }] = await Promise.all([
    import('../daemon/http-access.ts'),
    import('../daemon/log.ts'),
    import('./control/main.ts'),
    import('../sockets/certificates.ts'),
  ]);
  const config = await load();
  const log = openLog(config, 'control');
  for (const warning of config.warnings ?? []) log.warn({ file: config.file }, warning);
  checkTokenFile(config.http, log);
  if (config.nbd.tls !== null) checkMutualTls('nbd', config.nbd.tls);
  await runControlProcess(config, options);
}

const handlers: CliHandlers = {
  front: (configFile) =>
    runDaemon(async () => {
      const { runFront } = await import('./front/main.ts');
      await runFront(await loadAsNodeUser(configFile));
    }),
  start: (configFile, options) => runDaemon(() => startNode(() => loadAsNodeUser(configFile), options)),
  nodePod: (options) =>
    runDaemon(async () => {
      const { runNodePod } = await import('./kubernetes/node-pod.ts');
      await runNodePod(options, (config, whenToStop) =>
        startNode(async () => config, { front: false, keepLevel: false, whenToStop }),
      );
    }),
  membersPod: (options, api) =>
    runDaemon(async () => (await import('./kubernetes/members-pod.ts')).runMembersPod(options, api)),
  devicesPod: (options, api) =>
    runDaemon(async () => (await import('./kubernetes/devices-pod.ts')).runDevicesPod(options, api)),
  async up(options, output) {
    const { upCommand } = await import('../setup/local/commands.ts');
    await upCommand(options, output, executable);
  },
  async down(directory, output) {
    const { downCommand } = await import('../setup/local/commands.ts');
    await downCommand(directory, output, executable);
  },
  async join(options, output) {
    const { joinCommand } = await import('../setup/host/join.ts');
    await joinCommand(options, output, { clock: systemClock, version });
  },
  async init(options, output) {
    const { initCommand } = await import('../setup/host/init.ts');
    await initCommand(options, output, { clock: systemClock, note: output.note });
  },
  async enable(options, output) {
    const { enableCommand } = await import('../setup/host/enable.ts');
    await enableCommand(options, output, { clock: systemClock, note: output.note });
  },
  async doctor(options) {
    const { diagnose } = await import('../setup/doctor/doctor.ts');
    return diagnose(options, { clock: systemClock, version });
  },
  async recover(configFile, acceptsLoss) {
    const { recover } = await import('../recovery/recover.ts');
    return recover(await loadAsNodeUser(configFile), acceptsLoss, { clock: systemClock, version });
  },
  async restore(configFile, file, user) {
    const [{ loadConfig }, { restore }, { prepareRestoredNode }] = await Promise.all([
      import('../daemon/config.ts'),
      import('../recovery/restore.ts'),
      import('../setup/host/enable.ts'),
    ]);
    const config = loadConfig(configFile);
    return restore(config, file, {
      clock: systemClock,
      version,
      prepare: () => prepareRestoredNode(config, user, systemClock),
    });
  },
};

const { kind, directory } = installation();
if (kind === 'npm') (await import('../setup/native-libraries.ts')).buildNativeLibraries(directory);

const status = await runCli(process.argv.slice(2), { handlers, clock: systemClock, version });
// Handles that a daemon opened before its start failed could keep it alive, and its service manager would never restart
// it.
if (hasFailedToStart) process.exit(status);
process.exitCode = status;
