/** Starts job processes. Each loads the installed files, which an upgrade may have replaced since this one started. */
import { type ForkOptions, fork } from 'node:child_process';
import { existsSync } from 'node:fs';
import { getCompileCacheDir } from 'node:module';
import { hostname } from 'node:os';
import { ArchipelagoError } from '../../base/index.ts';
import type { MessagePort } from '../../rpc/index.ts';
import { BYTES_ENVIRONMENT, DATA_NODE_FLAGS } from '../flags.ts';
import { installedVersion, VERSION } from '../version.ts';

const ENTRY_POINT = new URL('../../node/job/main.ts', import.meta.url);

export interface JobProcess {
  /** Undefined if the job has no process of its own. */
  readonly pid?: number | undefined;
  readonly port: MessagePort;
  /** Resolves with the cause when the process has exited or could not start. */
  readonly ended: Promise<ArchipelagoError>;
  /** No message arrives afterwards. */
  kill(): void;
}

/** For the jobs of a node, which write to its log. The environment of this process takes precedence over `defaults`. */
export function nodeJobOptions(defaults: Readonly<Record<string, string>> = {}): ForkOptions {
  const cache = getCompileCacheDir();
  return {
    execArgv: [...DATA_NODE_FLAGS],
    env: { ...BYTES_ENVIRONMENT, ...defaults, ...process.env, ...(cache && { NODE_COMPILE_CACHE: cache }) },
  };
}

/** For the checks of a command, whose output they must not disturb. */
export const CHECK_OPTIONS: ForkOptions = { execArgv: [], stdio: ['ignore', 'ignore', 'ignore', 'ipc'] };

export function forkJobProcess(name: string, options = nodeJobOptions()): JobProcess {
  const refusal = installationError(name);
  if (refusal !== null) throw refusal;
  const child = fork(ENTRY_POINT, [name, VERSION], options);
  const { promise: ended, resolve } = Promise.withResolvers<ArchipelagoError>();
  const end = (error: ArchipelagoError) => resolve(installationError(name) ?? error);
  child.on('error', (error) => end(ArchipelagoError.from(error, `starting the ${name} process`)));
  child.on('close', (status, signal) => {
    if (child.killed) return;
    const message = `the ${name} process ended with ${signal ?? `status ${status}`} before it responded`;
    end(new ArchipelagoError('timeout', message, { hint: 'check whether it took effect' }));
  });
  return {
    pid: child.pid,
    // The port hides the disconnection, because the events above follow it with the cause.
    port: {
      send: (message, callback) => child.connected && child.send(message, callback),
      on: (event: string, listener: (message: unknown) => void) => event === 'message' && child.on(event, listener),
    },
    ended,
    kill() {
      child.removeAllListeners('message');
      if (child.pid !== undefined) child.kill('SIGKILL');
      // A process in an uninterruptible system call survives the signal, and must not keep this process alive.
      child.channel?.unref();
      child.unref();
    },
  };
}

/** The remedy is part of the message, because some reports of failed background work omit the hint. */
function installationError(name: string): ArchipelagoError | null {
  const installed = installedVersion();
  if (installed === VERSION && existsSync(ENTRY_POINT)) return null;
  const problem =
    installed === VERSION || installed === null
      ? 'its files are missing; complete the installation, and restart the node'
      : `version ${installed} is installed; restart the node`;
  return new ArchipelagoError(
    'unsupported-version',
    `cannot start the ${name} process: host ${hostname()} runs version ${VERSION}, but ${problem}`,
  );
}
