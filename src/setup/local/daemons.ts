/** Starts and stops the daemons of one data directory. */
import { spawn } from 'node:child_process';
import { existsSync, rmSync, statSync } from 'node:fs';
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import { loadConfig, type NodeConfig } from '../../daemon/config.ts';
import { endFront, hasFront } from '../../daemon/front/link.ts';
import { type DirectoryFile, type NodePaths, presentNodes } from '../../daemon/layout.ts';
import * as processes from '../../daemon/processes.ts';
import { isFree, listeners } from './ports.ts';

const POLL_MS = 20;
/**
 * Time allowed for a killed node's remaining processes to exit. Its data process exits by itself and frees its ports.
 */
const LEFTOVER_MS = 5_000;
/** A killed process keeps its ports until its last disk write has completed. */
const PORTS_FREE_MS = 30_000;
/** A clean stop hands over volumes and flushes. A node that takes longer than this is considered hung. */
export const STOP_TIMEOUT_MS = 30_000;
const LOG_TAIL_LINES = 12;
const COMMON_LOG_FIELDS = ['level', 'time', 'node', 'role', 'msg'];

export interface ClusterEnvironment {
  clock: Clock;
  /** The command line of a daemon, without `node start --config FILE`. */
  command: readonly string[];
  /** Prints a status line for the user. */
  note(line: string): void;
}

export interface LocalNode {
  paths: NodePaths;
  config: NodeConfig;
  /** Null if the node is not running. */
  running: processes.ProcessIdentity | null;
}

/** A daemon that this process started. */
export interface Daemon {
  node: LocalNode;
  identity: processes.ProcessIdentity;
  /** Returns the exit reason with the tail of the log, or null while the daemon is running. */
  failure(): ArchipelagoError | null;
}

export interface Stopped {
  name: string;
  pid: number;
  /** True if it did not stop in time and was killed. */
  killed: boolean;
}

/** Returns the node's process, or null if it is not running. */
export function runningDaemon(paths: NodePaths): processes.ProcessIdentity | null {
  const recorded = processes.readPidFile(paths.pid);
  return recorded !== null && processes.isRunning(recorded) ? recorded : null;
}

export function inspect(directory: string, shape: Pick<DirectoryFile, 'nodes' | 'joined'>): LocalNode[] {
  return presentNodes(directory, shape).map((paths) => ({
    paths,
    config: loadConfig(paths.config),
    running: runningDaemon(paths),
  }));
}

/** Starts a node's daemon. `flags` are additional options for `node start`. */
export async function startDaemon(
  node: LocalNode,
  environment: ClusterEnvironment,
  flags: readonly string[] = [],
): Promise<Daemon> {
  const { paths, config } = node;
  const ranBefore = await clearLeftovers(node, environment);
  // A running front already holds the NBD sockets.
  const isFrontRunning = await hasFront(config.dataDirectory);
  await checkPorts(node, environment.clock, ranBefore ? PORTS_FREE_MS : 0, isFrontRunning);
  // A socket outside the data directory may belong to another node. The daemon checks that when it starts.
  const own = [config.http.socket, ...(isFrontRunning ? [] : [config.nbd.socket])].filter((socket) =>
    socket.startsWith(`${config.dataDirectory}/`),
  );
  for (const socket of own) rmSync(socket, { force: true });

  const logStart = existsSync(paths.log) ? statSync(paths.log).size : 0;
  const log = processes.openLog(paths.log);
  const [program, ...args] = [...environment.command, 'node', 'start', ...flags, '--config', paths.config];
  const child = spawn(program!, args, {
    cwd: paths.directory,
    detached: true,
    stdio: ['ignore', log.descriptor, log.descriptor],
  });
  log.close();
  child.unref();
  let ended: string | null = null;
  child.once('error', (error) => {
    ended = `cannot be started: ${error.message}`;
  });
  child.once('exit', (code, signal) => {
    ended = signal === null ? `exited with status ${code}` : `was terminated by ${signal}`;
  });
  // The child is not reaped yet, so its start time is readable even if it exited immediately.
  const identity = (child.pid === undefined ? null : processes.identityOf(child.pid)) ?? {
    pid: child.pid ?? 0,
    startTime: '',
    bootId: '',
  };
  if (identity.startTime !== '') processes.writePidFile(paths.pid, identity);
  return { node, identity, failure: () => (ended === null ? null : startFailure(node, ended, logStart)) };
}

function startFailure({ paths, config }: LocalNode, ended: string, logStart: number): ArchipelagoError {
  const tail = processes.tailOf(paths.log, LOG_TAIL_LINES, logStart);
  const text = tail.length === 0 ? 'its log is empty' : ['the end of its log:', ...tail.map(formatLogLine)].join('\n');
  const portInUse = tail.some((line) => line.includes('EADDRINUSE'));
  return new ArchipelagoError(portInUse ? 'in-use' : 'io-error', `node ${config.name} ${ended}; ${text}`, {
    hint: `see ${paths.log}`,
  });
}

/** Formats a log line without its common fields. Output from before logging starts, or from a crash, is plain text. */
function formatLogLine(line: string): string {
  try {
    const entry = JSON.parse(line) as Record<string, unknown>;
    const fields = Object.entries(entry).filter(([key, value]) => value !== null && !COMMON_LOG_FIELDS.includes(key));
    const details = fields.map(
      ([key, value]) => `${key}: ${typeof value === 'string' ? value : JSON.stringify(value)}`,
    );
    return [entry['msg'] ?? line, ...details].join('; ');
  } catch {
    // Plain text.
    return line;
  }
}

/**
 * Waits for the children of a killed node to exit, and kills any that remain. Returns false if there is no pid file.
 */
async function clearLeftovers({ paths, config }: LocalNode, { clock, note }: ClusterEnvironment): Promise<boolean> {
  const recorded = processes.readPidFile(paths.pid);
  if (recorded === null) return false;
  const members = () => processes.groupMembers(recorded);
  if (!(await waitUntil(clock, LEFTOVER_MS, () => members().length === 0))) {
    const pids = members();
    note(`processes ${pids.join(', ')} of node ${config.name} outlived it; killing them`);
    for (const pid of pids) processes.signalProcess(pid, 'SIGKILL');
    await waitUntil(clock, LEFTOVER_MS, () => members().length === 0);
  }
  processes.removePidFile(paths.pid);
  return true;
}

/** Checks ports before the daemon starts, so that the error can name the node and the configuration key. */
async function checkPorts(
  { paths, config }: LocalNode,
  clock: Clock,
  timeoutMs: number,
  hasFront: boolean,
): Promise<void> {
  for (const { key, host, port } of listeners(config)) {
    if (port === 0 || (hasFront && key === 'nbd.listen')) continue;
    if (await waitUntil(clock, timeoutMs, () => isFree(host, port))) continue;
    const hint = `stop the program that uses it, or change '${key}' in ${paths.config}`;
    throw new ArchipelagoError('in-use', `port ${port} of node ${config.name} ('${key}') is in use`, { hint });
  }
}

/** Sends SIGTERM to all nodes at once, and kills those that have not stopped within the timeout. */
export async function stopDaemons(
  nodes: readonly LocalNode[],
  { clock, note }: ClusterEnvironment,
  timeoutMs = STOP_TIMEOUT_MS,
): Promise<Stopped[]> {
  const running = nodes.flatMap(({ paths, config, running }) =>
    running === null ? [] : [{ paths, name: config.name, identity: running }],
  );
  for (const { identity } of running) processes.signalProcess(identity.pid, 'SIGTERM');
  return Promise.all(
    running.map(async ({ paths, name, identity }) => {
      const members = () => processes.groupMembers(identity);
      const isGone = () => !processes.isRunning(identity) && members().length === 0;
      const stopped = await waitUntil(clock, timeoutMs, isGone);
      if (!stopped) {
        note(`node ${name} has not stopped within ${timeoutMs / 1000} s; killing it`);
        for (const pid of members()) processes.signalProcess(pid, 'SIGKILL');
        await waitUntil(clock, LEFTOVER_MS, isGone);
      }
      processes.removePidFile(paths.pid);
      return { name, pid: identity.pid, killed: !stopped };
    }),
  );
}

/** Stops the fronts of stopped nodes. No node will resume the connections that they hold. */
export async function stopFronts(nodes: readonly LocalNode[], { clock }: ClusterEnvironment): Promise<void> {
  await Promise.all(
    nodes.map(async ({ config }) => {
      const pid = await endFront(config.dataDirectory);
      const identity = pid === null ? null : processes.identityOf(pid);
      if (identity === null || (await waitUntil(clock, LEFTOVER_MS, () => !processes.isRunning(identity)))) return;
      processes.signalProcess(identity.pid, 'SIGKILL');
    }),
  );
}

function waitUntil(clock: Clock, timeoutMs: number, condition: () => boolean | Promise<boolean>): Promise<boolean> {
  return retryUntil({ clock, timeoutMs, intervalMs: POLL_MS }, condition);
}
