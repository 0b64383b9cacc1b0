/**
 * A cluster of real daemons in its own directory, started by `archipelago up`, with the operations that soaks and tests
 * need.
 *
 *     const cluster = await prepareCluster(ending.add);
 *     await cluster.up('--nodes', '5');
 *     await cluster.kill('n2');
 *     await cluster.start('n2');
 */
import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '../../src/api/client/locate.ts';
import { parseSize } from '../../src/api/text/quantities.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { loadConfig } from '../../src/daemon/config.ts';
import { CONTROL_NODE_FLAGS } from '../../src/daemon/flags.ts';
import { hasFront } from '../../src/daemon/front/link.ts';
import { nodePaths } from '../../src/daemon/layout.ts';
import {
  groupMembers,
  isRunning,
  openLog,
  type ProcessIdentity,
  readPidFile,
  signalProcess,
} from '../../src/daemon/processes.ts';
import { DATA_PID_FILE, INDEX_PID_FILE } from '../../src/daemon/start-checks.ts';
import { startDaemon } from '../../src/setup/local/daemons.ts';
import type { AtEnd } from './ending.ts';
import { type Ended, LAUNCHER, run, runToEnd } from './programs.ts';
import { RawAdminClient, volumePath } from './raw-admin.ts';
import { eventually } from './wait.ts';

const LOG_TAIL_LINES = 25;
const LOG_LINE_CHARACTERS = 300;
/** A node that does not respond within this time is treated as paused. */
const RESPONSE_TIMEOUT_MS = 500;
/** The status waits about 3 s for a node that has just paused, and may follow another that is in flight. */
const STATUS_TIMEOUT_MS = 10_000;
/** Allows for a busy machine. */
const READY_TIMEOUT_MS = 60_000;

const STORE_KEY = 'the key of every encrypted test cluster\n';

export interface NodeEntry {
  readonly name: string;
  readonly peerId: string;
  readonly pid: number;
  readonly adminSocket: string;
  readonly nbdSocket: string;
  readonly httpUrl: string | null;
  readonly listen: string;
}

/** The output of `cluster status --json`. */
export interface ClusterStatus {
  readonly leader: string | null;
  readonly term: number | string;
  readonly quorum: boolean;
  readonly level: number;
  readonly volumes: number;
  readonly nodes: {
    readonly name: string;
    readonly role: string;
    readonly up: boolean;
    readonly lease: boolean;
    readonly volumes: number;
    readonly pids: { readonly control: number | null; readonly data: readonly number[] };
  }[];
  readonly store: {
    readonly kind: string;
    readonly location: string;
    readonly usedBytes: number;
    readonly availableBytes: number | null;
    readonly silent?: boolean;
    readonly encrypted?: boolean;
    readonly copyBehindMs?: number;
  };
}

/** The output of `volume info --json`. */
export interface VolumeInfo {
  readonly name: string;
  readonly id: string;
  readonly kind: 'volume' | 'snapshot' | 'image';
  readonly size: number;
  readonly blockSize: number;
  readonly origin: string | null;
  readonly owner: { readonly node: string; readonly epoch: string } | null;
  readonly clients: number;
  readonly allocatedBytes: number;
  readonly createdAt: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** The exit status of the CLI, and its JSON from standard output or, after a failure, from standard error. */
export interface CliResult extends Ended {
  readonly value: unknown;
  readonly error: { readonly code: string; readonly message: string; readonly hint?: string } | null;
}

/** Called with the empty data directory. Steps given to `atEnd` run after the daemons have exited. */
export type PrepareDirectory = (directory: string, atEnd: AtEnd) => void | Promise<void>;

/** Creates the directory without starting anything. `atEnd` receives cleanup steps, which must run in reverse order. */
export async function prepareCluster(atEnd: AtEnd, prepare?: PrepareDirectory): Promise<Cluster> {
  // Keep it short: a socket path is limited to 107 bytes.
  const home = mkdtempSync(join(tmpdir(), 'e2e-'));
  atEnd(() => rmSync(home, { recursive: true, force: true }));
  const cluster = new Cluster(home);
  mkdirSync(cluster.directory);
  await prepare?.(cluster.directory, atEnd);
  atEnd(() => cluster.endEverything());
  return cluster;
}

/** Like `prepareCluster`, but also starts the daemons. */
export async function startCluster(atEnd: AtEnd, ...upArguments: readonly string[]): Promise<Cluster> {
  const cluster = await prepareCluster(atEnd);
  await cluster.up(...upArguments);
  return cluster;
}

export class Cluster {
  /** The working directory of CLI commands, from which they discover the cluster. */
  private readonly home: string;
  /** The directory that `--data` names. */
  readonly directory: string;
  /** The program that starts nodes and runs CLI commands from now on. */
  launcher: string;
  /** Whether `up` passes `keyFile`. The memory store stays plain. */
  isEncrypted = process.env['ARCHIPELAGO_TEST_ENCRYPTION'] === '1';
  readonly keyFile: string;
  /** By node, a command prefix that executes the node's program. */
  readonly surroundings = new Map<string, readonly string[]>();

  /** The caller must end the processes and remove `home`. `prepareCluster` arranges both. */
  constructor(home: string, launcher = LAUNCHER) {
    this.launcher = launcher;
    this.home = home;
    this.directory = join(home, 'archipelago-data');
    this.keyFile = join(home, 'store.key');
  }

  /** The field with which a request accepts a plain backup target, if this cluster needs it. */
  get plainTarget(): { allowPlain?: true } {
    return this.isEncrypted ? { allowPlain: true } : {};
  }

  // ---- nodes ----

  /** The nodes in `cluster.json`. The pids are those of the last `up`, because `start` does not update the file. */
  get nodes(): readonly NodeEntry[] {
    const file = join(this.directory, 'cluster.json');
    if (!existsSync(file)) return [];
    return (JSON.parse(readFileSync(file, 'utf8')) as { nodes: NodeEntry[] }).nodes;
  }

  get names(): readonly string[] {
    return this.nodes.map(({ name }) => name);
  }

  node(name: string): NodeEntry {
    const node = this.nodes.find((each) => each.name === name);
    if (!node) throw new Error(`the cluster has no node ${name}`);
    return node;
  }

  /** Runs `archipelago up`, which starts the nodes that are not running. Resolves when the cluster is ready. */
  async up(...args: readonly string[]): Promise<void> {
    const options = ['--detach', '--json', ...this.keyOptions(args), ...args];
    await run(process.execPath, [this.launcher, 'up', '--data', this.directory, ...options]);
  }

  private keyOptions(args: readonly string[]): string[] {
    if (args.includes('memory') || args.includes('--key-file')) this.isEncrypted = false;
    if (!this.isEncrypted) return [];
    if (!existsSync(this.keyFile)) writeFileSync(this.keyFile, STORE_KEY, { mode: 0o600 });
    return ['--key-file', this.keyFile];
  }

  /** Stops all nodes cleanly. */
  async down(): Promise<void> {
    await run(process.execPath, [this.launcher, 'down', '--data', this.directory, '--json']);
  }

  /** Starts one stopped node without waiting for it. See `ready`. */
  async start(name: string): Promise<void> {
    const paths = nodePaths(this.directory, name);
    const node = { paths, config: loadConfig(paths.config), running: null };
    await startDaemon(node, { clock: systemClock, command: this.commandOf(name), note: () => undefined });
  }

  /** Starts the front of a stopped node. From then on, a clean restart of the node closes no NBD connection. */
  async startFront(name: string): Promise<void> {
    const { directory, config, log } = nodePaths(this.directory, name);
    const { descriptor, close } = openLog(log);
    const [program, ...args] = this.commandOf(name);
    const child = spawn(program!, [...args, 'node', 'front', '--config', config], {
      cwd: directory,
      detached: true,
      stdio: ['ignore', descriptor, descriptor],
    });
    child.unref();
    close();
    await eventually(`the front of node ${name} responds`, () => hasFront(directory));
  }

  private commandOf(name: string): string[] {
    return [...(this.surroundings.get(name) ?? []), process.execPath, ...CONTROL_NODE_FLAGS, this.launcher];
  }

  /** Resolves when the named nodes, or all nodes, respond, have a leader and hold a lease. */
  async ready(...names: readonly string[]): Promise<void> {
    for (const name of names.length > 0 ? names : this.names) {
      await eventually(
        `node ${name} is ready`,
        async () => {
          try {
            await this.admin(name).call('GET', '/readyz', undefined, { timeoutMs: RESPONSE_TIMEOUT_MS });
            return (await this.leader(name)) !== null;
          } catch (error) {
            // The node is not ready yet, and a timeout names it. Waiting does not help with any other error.
            if (error instanceof ArchipelagoError && (error.code === 'unavailable' || error.code === 'timeout'))
              return false;
            throw error;
          }
        },
        READY_TIMEOUT_MS,
      );
    }
  }

  /** Returns the leader according to one node. */
  async leader(via: string, timeoutMs = STATUS_TIMEOUT_MS): Promise<string | null> {
    const { leader } = await this.admin(via).call<ClusterStatus>('GET', '/v1/cluster', undefined, { timeoutMs });
    return leader;
  }

  /** Returns the leader according to the first of these nodes that responds and has one. */
  async leaderOf(names: readonly string[]): Promise<string | null> {
    for (const via of names) {
      // A paused or dead node does not respond, so try the next.
      const leader = await this.leader(via, 4 * RESPONSE_TIMEOUT_MS).catch(() => null);
      if (leader !== null) return leader;
    }
    return null;
  }

  /** Returns an admin API client, which avoids one CLI process per request. */
  admin(name: string): RawAdminClient {
    return new RawAdminClient(this.node(name).adminSocket, systemClock);
  }

  /** Signals the process group of a node: its control and its data process. */
  signal(name: string, signal: NodeJS.Signals): void {
    const daemon = this.daemon(name);
    // The pid of a dead node may have been reused.
    if (groupMembers(daemon).length > 0) signalProcess(-daemon.pid, signal);
  }

  /** Signals the control process alone. */
  signalControl(name: string, signal: NodeJS.Signals): void {
    const daemon = this.daemon(name);
    if (isRunning(daemon)) signalProcess(daemon.pid, signal);
  }

  /** Kills a node's process group with SIGKILL, and waits until it has exited. */
  async kill(...names: readonly string[]): Promise<void> {
    for (const name of names) this.signal(name, 'SIGKILL');
    for (const name of names) await this.gone(name);
  }

  /** Kills only the control process with SIGKILL, which also ends the data process. Waits until both have exited. */
  async killControl(name: string): Promise<void> {
    this.signalControl(name, 'SIGKILL');
    await this.gone(name);
  }

  /** Stops one node cleanly, and waits until it has exited. */
  async terminate(name: string): Promise<void> {
    this.signalControl(name, 'SIGTERM');
    await this.gone(name);
  }

  killAll(): Promise<void> {
    return this.kill(...this.names);
  }

  private async gone(name: string): Promise<void> {
    const daemon = this.daemon(name);
    // The first condition saves most scans of /proc.
    await eventually(
      `the processes of node ${name} are gone`,
      () => !isRunning(daemon) && groupMembers(daemon).length === 0,
    );
  }

  /** Returns the leader of a node's process group, from the pid file of its most recent start. */
  daemon(name: string): ProcessIdentity {
    const recorded = readPidFile(nodePaths(this.directory, name).pid);
    if (recorded === null) throw new Error(`node ${name} was not started, or was stopped`);
    return recorded;
  }

  /** Kills every process that was started for this directory with SIGKILL, including untracked ones. */
  async endEverything(): Promise<void> {
    await eventually('all processes of the cluster are gone', () => this.killWhatLives() === 0);
  }

  /** Like `killAll` but without waiting, for use while this process exits. Returns the number of processes. */
  killWhatLives(): number {
    return killProcessesNaming(this.directory);
  }

  /** Returns the pid of a node's data process, without querying the node. */
  dataPid(name: string): number | null {
    const data = readPidFile(join(nodePaths(this.directory, name).directory, DATA_PID_FILE));
    return data !== null && isRunning(data) ? data.pid : null;
  }

  /** Returns the pid of a node's index process. */
  indexPid(name: string): number | null {
    const index = readPidFile(join(nodePaths(this.directory, name).directory, INDEX_PID_FILE));
    return index !== null && isRunning(index) ? index.pid : null;
  }

  /** Returns the pid of a node's object gateway. */
  filesPid(name: string): number | null {
    return this.gatewayPids(name)[0] ?? null;
  }

  /** Returns the pids of all processes of a node's object gateway. */
  gatewayPids(name: string): number[] {
    const { pid } = this.daemon(name);
    return livingProcesses()
      .filter(({ group, commandLine }) => group === pid && commandLine.includes('/src/node/objects/main.ts'))
      .map((each) => each.pid);
  }

  /** Returns all processes of a node, including its front. */
  processesOf(name: string): ProcessEntry[] {
    return processesNaming(nodePaths(this.directory, name).config);
  }

  /** Kills a node's data process with SIGKILL and returns its pid. The control process starts a new one. */
  async killData(name: string): Promise<number> {
    const pid = await eventually(`node ${name} has a data process`, () => this.dataPid(name));
    process.kill(pid, 'SIGKILL');
    return pid;
  }

  // ---- the CLI ----

  /** Runs the CLI with `--json`, against `via` or the first node that responds. */
  async cli(args: readonly string[], options: { via?: string; signal?: AbortSignal } = {}): Promise<CliResult> {
    // An empty value counts as unset, and overrides the inherited environment.
    const socket = options.via === undefined ? '' : this.node(options.via).adminSocket;
    const ended = await runToEnd(process.execPath, [this.launcher, ...args, '--json'], {
      directory: this.home,
      environment: { ...this.isolation, ARCHIPELAGO_SOCKET: socket },
      ...(options.signal && { signal: options.signal }),
    });
    const value = ended.status === 0 ? parsed(ended.stdout) : null;
    const failure =
      ended.status === 0
        ? null
        : (parsed(ended.stderr.trim().split('\n').at(-1) ?? '') as { error?: CliResult['error'] } | null);
    return { ...ended, value, error: failure?.error ?? null };
  }

  /** Runs a command that must succeed, and returns its JSON. */
  async json<Value>(...args: readonly string[]): Promise<Value> {
    return this.jsonVia<Value>(null, ...args);
  }

  /** Like `json`, but at a given node. */
  async jsonVia<Value>(via: string | null, ...args: readonly string[]): Promise<Value> {
    const result = await this.cli(args, via === null ? {} : { via });
    if (result.status !== 0)
      throw new Error(`archipelago ${args.join(' ')} ended with ${result.status}:\n${result.stdout}${result.stderr}`);
    return result.value as Value;
  }

  // ---- admin API requests, without a CLI process ----

  async status(via: string | null = null): Promise<ClusterStatus> {
    return (await this.client(via)).call('GET', '/v1/cluster');
  }

  async info(volume: string, via: string | null = null): Promise<VolumeInfo> {
    return (await this.client(via)).call('GET', volumePath(volume));
  }

  /** Creates a volume, and makes `owner` its owner if one is named. */
  async createVolume(name: string, size: string, owner?: string): Promise<VolumeInfo> {
    await (await this.client(null)).call('POST', '/v1/volumes', { name, size: parseSize(size) });
    if (owner !== undefined) await this.migrate(name, owner);
    return this.info(name);
  }

  async migrate(volume: string, to: string): Promise<{ from: string; to: string; epoch: string; pauseMs: number }> {
    return (await this.client(null)).call('POST', volumePath(volume, 'migrate'), { to });
  }

  async setWriters(volume: string, writers: 'one' | 'many'): Promise<void> {
    await (await this.client(null)).call('POST', volumePath(volume, 'writers'), { writers });
  }

  async owner(volume: string): Promise<string | null> {
    return (await this.info(volume)).owner?.node ?? null;
  }

  /** Sends a request to the given node, or to the first that responds. */
  private async client(via: string | null): Promise<RawAdminClient> {
    if (via !== null) return this.admin(via);
    const { socketPath } = await connect({}, systemClock, { env: this.isolation, cwd: this.home });
    return new RawAdminClient(socketPath, systemClock);
  }

  /** While this cluster is down, its commands must not find a node that the host runs. */
  private get isolation(): Record<string, string> {
    return { ARCHIPELAGO_RUN_DIR: this.directory };
  }

  /** Returns the NBD URI of a volume at a node. It is built locally, so it is available while the node is down. */
  uri(volume: string, node: string): string {
    return `nbd+unix:///${encodeURIComponent(volume)}?socket=${this.node(node).nbdSocket}`;
  }

  // ---- after a failure ----

  logTails(): string {
    const logs = existsSync(this.directory)
      ? readdirSync(this.directory).map((entry) => join(this.directory, entry, 'node.log'))
      : [];
    return logs
      .filter((log) => existsSync(log))
      .map(
        (log) =>
          `---- ${log}\n${readFileSync(log, 'utf8')
            .trimEnd()
            .split('\n')
            .slice(-LOG_TAIL_LINES)
            .map((line) => line.slice(0, LOG_LINE_CHARACTERS))
            .join('\n')}\n`,
      )
      .join('');
  }
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

interface ProcessEntry {
  readonly pid: number;
  readonly group: number;
  readonly commandLine: string;
}

/** Returns the live processes, which excludes zombies. */
function livingProcesses(): ProcessEntry[] {
  return readdirSync('/proc').flatMap((entry): ProcessEntry[] => {
    if (!/^\d+$/.test(entry)) return [];
    try {
      const stat = readFileSync(`/proc/${entry}/stat`, 'utf8');
      const [state, , group] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
      if (state === 'Z' || state === 'X') return [];
      return [
        { pid: Number(entry), group: Number(group), commandLine: readFileSync(`/proc/${entry}/cmdline`, 'utf8') },
      ];
    } catch {
      // The process has just exited.
      return [];
    }
  });
}

/** Kills the result of `processesNaming` without waiting, and returns the number of processes. */
export function killProcessesNaming(directory: string): number {
  const processes = processesNaming(directory);
  for (const { pid, group } of processes) signalProcess(pid === group ? -group : pid, 'SIGKILL');
  return processes.length;
}

/** Returns the daemons and commands that name the directory, and all members of the daemons' process groups. */
function processesNaming(directory: string): ProcessEntry[] {
  const living = livingProcesses();
  const naming = living.filter(({ commandLine }) =>
    commandLine.split('\0').some((part) => part === directory || part.startsWith(`${directory}/`)),
  );
  const groups = new Set(naming.filter(({ pid, group }) => pid === group).map(({ group }) => group));
  return living.filter((each) => naming.includes(each) || groups.has(each.group));
}
