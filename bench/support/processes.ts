/** Child processes of benchmarks: commands, servers that are stopped by pid, and a cluster of real daemons. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { RawAdminClient } from '../../chaos/process/raw-admin.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { nodePaths } from '../../src/daemon/layout.ts';
import { groupMembers, type ProcessIdentity, readPidFile, signalProcess } from '../../src/daemon/processes.ts';
import { unixNbdUri } from '../../src/nbd/uri.ts';

const LAUNCHER = join(import.meta.dirname, '../../bin/archipelago.js');
const execute = promisify(execFile);

export async function run(command: string, args: readonly string[]): Promise<string> {
  const { stdout } = await execute(command, [...args], { maxBuffer: 64 << 20 });
  return stdout;
}

/** Runs `body` in a directory that is removed afterwards. */
export async function inDirectory<Result>(body: (directory: string) => Promise<Result>): Promise<Result> {
  const directory = mkdtempSync(join(tmpdir(), 'bench-'));
  try {
    return await body(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Starts a server and waits until its socket exists. */
export async function startServer(command: string, args: readonly string[], socket: string): Promise<ChildProcess> {
  const child = spawn(command, [...args], { stdio: ['ignore', 'ignore', 'inherit'] });
  const failed = once(child, 'exit').then(() => {
    throw new Error(`${command} ended before its socket was there`);
  });
  failed.catch(() => undefined); // The loop below observes the failure.
  while (!existsSync(socket)) await Promise.race([failed, sleep(20)]);
  return child;
}

export async function stopServer(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exit = once(child, 'exit');
  child.kill('SIGTERM');
  await exit;
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export interface ClusterNode {
  readonly name: string;
  readonly pid: number;
  readonly adminSocket: string;
  readonly nbdSocket: string;
}

/** Runs `body` with three nodes in the directory, and stops them afterwards. `options` are passed to `up`. */
export async function withCluster<Result>(
  directory: string,
  body: (cluster: BenchCluster) => Promise<Result>,
  options: readonly string[] = [],
): Promise<Result> {
  const cluster = new BenchCluster(join(directory, 'data'));
  await cluster.up(3, options);
  try {
    return await body(cluster);
  } finally {
    await cluster.kill();
  }
}

export class BenchCluster {
  readonly directory: string;

  private readonly launcher: string;

  /** `launcher` selects another version. */
  constructor(directory: string, launcher = LAUNCHER) {
    this.directory = directory;
    this.launcher = launcher;
  }

  /** With `nodes` null, it starts the nodes that the directory has. */
  async up(nodes: number | null = 3, options: readonly string[] = []): Promise<void> {
    await run(process.execPath, [
      this.launcher,
      'up',
      '--data',
      this.directory,
      ...(nodes === null ? [] : ['--nodes', String(nodes)]),
      '--detach',
      '--json',
      ...options,
    ]);
  }

  /** Adds a node, which the next `up` starts. */
  async join(token: string, name: string): Promise<void> {
    await run(process.execPath, [this.launcher, 'cluster', 'join', token, '--name', name, '--data', this.directory]);
  }

  async down(): Promise<void> {
    await run(process.execPath, [this.launcher, 'down', '--data', this.directory, '--json']);
  }

  /** Kills all processes of the cluster, paused or not, and resolves when they have exited. */
  async kill(): Promise<void> {
    const daemons = this.nodes.map(({ name }) => this.processOf(name));
    for (const { name } of this.nodes) this.signal(name, 'SIGKILL');
    while (daemons.some((daemon) => groupMembers(daemon).length > 0)) await sleep(20);
  }

  /** Returns the leader of a node's process group. */
  processOf(name: string): ProcessIdentity {
    const recorded = readPidFile(nodePaths(this.directory, name).pid);
    if (recorded === null) throw new Error(`node ${name} was not started, or was stopped`);
    return recorded;
  }

  /** Signals both processes of a node. */
  signal(name: string, signal: NodeJS.Signals): void {
    const daemon = this.processOf(name);
    // The pid of an exited process may have been reused.
    if (groupMembers(daemon).length > 0) signalProcess(-daemon.pid, signal);
  }

  get nodes(): readonly ClusterNode[] {
    return (JSON.parse(readFileSync(join(this.directory, 'cluster.json'), 'utf8')) as { nodes: ClusterNode[] }).nodes;
  }

  /** Runs the CLI against the node with this index. */
  async cli(node: number, ...args: readonly string[]): Promise<unknown> {
    const { adminSocket } = this.nodes[node] as ClusterNode;
    return JSON.parse(await run(process.execPath, [this.launcher, ...args, '--socket', adminSocket, '--json']));
  }

  /** Returns an admin API client for a node, which avoids the startup time of the CLI. */
  admin(node: number): RawAdminClient {
    return new RawAdminClient((this.nodes[node] as ClusterNode).adminSocket, systemClock);
  }

  uri(node: number, volume: string): string {
    return unixNbdUri((this.nodes[node] as ClusterNode).nbdSocket, volume);
  }
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1
    ? (sorted[middle] as number)
    : ((sorted[middle - 1] as number) + (sorted[middle] as number)) / 2;
}
