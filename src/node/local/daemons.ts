/** Starting and stopping the daemons of one data directory. */
import { spawn } from 'node:child_process';
import { existsSync, rmSync, statSync } from 'node:fs';
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import { loadConfig, type NodeConfig } from '../config.ts';
import { endFront, frontAnswers } from '../front/link.ts';
import { type DirectoryFile, type NodePaths, presentNodes } from './layout.ts';
import { isFree, listeners } from './ports.ts';
import * as processes from './processes.ts';

const POLL_MS = 20;
/**
 * How long what a killed node leaves behind may take to go: its data process ends by itself, and its ports are free
 * then.
 */
const LEFTOVER_MS = 5_000;
/** A process that was killed keeps its ports until its last write to the disk has ended. */
const PORTS_FREE_MS = 30_000;
/** A clean stop hands ownerships over and flushes; what takes longer than this hangs. */
export const STOP_TIMEOUT_MS = 30_000;
const LOG_TAIL_LINES = 12;
const IN_EACH_LINE = ['level', 'time', 'node', 'role', 'msg'];

export interface ClusterEnvironment {
  clock: Clock;
  /** The command line of a daemon, without `node start --config FILE`. */
  command: readonly string[];
  /** Tells people what goes on. */
  note(line: string): void;
}

export interface Node {
  paths: NodePaths;
  config: NodeConfig;
  /** Null when it does not run. */
  running: processes.ProcessIdentity | null;
}

/** A daemon that this process started. */
export interface Daemon {
  node: Node;
  identity: processes.ProcessIdentity;
  /** How it ended, with the end of what it logged; null while it runs. */
  failure(): ArchipelagoError | null;
}

export interface Stopped {
  name: string;
  pid: number;
  /** It did not stop in time and was killed. */
  killed: boolean;
}

/** The process of a node, if it runs. */
export function runningDaemon(paths: NodePaths): processes.ProcessIdentity | null {
  const recorded = processes.readPidFile(paths.pid);
  return recorded !== null && processes.isRunning(recorded) ? recorded : null;
}

export function inspect(directory: string, shape: Pick<DirectoryFile, 'nodes' | 'joined'>): Node[] {
  return presentNodes(directory, shape).map((paths) => ({
    paths,
    config: loadConfig(paths.config),
    running: runningDaemon(paths),
  }));
}

/** `flags` are further options of `node start`. */
export async function startDaemon(
  node: Node,
  environment: ClusterEnvironment,
  flags: readonly string[] = [],
): Promise<Daemon> {
  const { paths, config } = node;
  const ranBefore = await clearLeftovers(node, environment);
  // Its front has the sockets of NBD already.
  const hasFront = await frontAnswers(config.dataDirectory);
  await checkPorts(node, environment.clock, ranBefore ? PORTS_FREE_MS : 0, hasFront);
  // One that lies elsewhere may be another node's, which its own start finds out.
  const own = [config.http.socket, ...(hasFront ? [] : [config.nbd.socket])].filter((socket) =>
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
    ended = signal === null ? `exited with status ${code}` : `was ended by ${signal}`;
  });
  // Not yet reaped, so that even a daemon that ended at once still has its start time.
  const identity = (child.pid === undefined ? null : processes.identityOf(child.pid)) ?? {
    pid: child.pid ?? 0,
    startTime: '',
    bootId: '',
  };
  if (identity.startTime !== '') processes.writePidFile(paths.pid, identity);
  return { node, identity, failure: () => (ended === null ? null : startFailure(node, ended, logStart)) };
}

function startFailure({ paths, config }: Node, ended: string, logStart: number): ArchipelagoError {
  const tail = processes.tailOf(paths.log, LOG_TAIL_LINES, logStart);
  const text = tail.length === 0 ? 'its log is empty' : ['the end of its log:', ...tail.map(forPeople)].join('\n');
  const portInUse = tail.some((line) => line.includes('EADDRINUSE'));
  return new ArchipelagoError(portInUse ? 'in-use' : 'io-error', `node ${config.name} ${ended}; ${text}`, {
    hint: `see ${paths.log}`,
  });
}

/** A line of a log without what each has. What a process says before it has a log, or as it crashes, is plain text. */
function forPeople(line: string): string {
  try {
    const entry = JSON.parse(line) as Record<string, unknown>;
    const told = Object.entries(entry).filter(([key, value]) => value !== null && !IN_EACH_LINE.includes(key));
    const details = told.map(([key, value]) => `${key}: ${typeof value === 'string' ? value : JSON.stringify(value)}`);
    return [entry['msg'] ?? line, ...details].join('; ');
  } catch {
    // Plain text.
    return line;
  }
}

/**
 * Children of a node that was killed end by themselves, but not within the same instant. False when there was nobody to
 * leave anything.
 */
async function clearLeftovers({ paths, config }: Node, { clock, note }: ClusterEnvironment): Promise<boolean> {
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

/** So that the message names the key and the node, before anything was started. */
async function checkPorts({ paths, config }: Node, clock: Clock, timeoutMs: number, hasFront: boolean): Promise<void> {
  for (const { key, host, port } of listeners(config)) {
    if (port === 0 || (hasFront && key === 'nbd.listen')) continue;
    if (await waitUntil(clock, timeoutMs, () => isFree(host, port))) continue;
    const hint = `stop the program that has it, or change '${key}' in ${paths.config}`;
    throw new ArchipelagoError('in-use', `port ${port} of node ${config.name} ('${key}') is in use`, { hint });
  }
}

/** Asks all to stop at once, and kills those that have not after the time allowed. */
export async function stopDaemons(
  nodes: readonly Node[],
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

/** Of nodes that do not run: nobody comes back for what their fronts keep. */
export async function endFronts(nodes: readonly Node[], { clock }: ClusterEnvironment): Promise<void> {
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
