/** `archipelago up`: starts a cluster from a data directory, creating both if necessary. */
import { mkdirSync } from 'node:fs';
import { ArchipelagoError, FIRST_VOLUME, hostPaths, serviceNodes, startHint } from '../../base/index.ts';
import { filesUrl } from '../../daemon/announced.ts';
import {
  type ClusterFile,
  type DirectoryFile,
  NODE_COUNTS,
  nodeNames,
  nodePaths,
  readDirectoryFile,
  resolvedPath,
  writeClusterFile,
  writeDirectoryFile,
} from '../../daemon/layout.ts';
import { lockDirectory } from '../../daemon/lock.ts';
import { groupActivity, groupMembers, signalProcess } from '../../daemon/processes.ts';
import { checkSocketPath } from '../../sockets/unix-socket.ts';
import { type ClusterEnvironment, type Daemon, inspect, type LocalNode, startDaemon, stopDaemons } from './daemons.ts';
import {
  type CreateIdentity,
  prepareDirectory,
  refuseOtherCeph,
  refuseOtherLocations,
  type ShapeOptions,
} from './directory.ts';
import { refuseOtherDiskCache } from './disk-cache.ts';
import { finishUpgrade, raiseNewCluster } from './feature-level.ts';
import { StartMonitor } from './start-monitor.ts';
import { StartingCluster } from './starting-cluster.ts';
import { refuseOtherKeyFile } from './store-key.ts';

export interface UpRequest extends ShapeOptions {
  /** An absolute path. */
  directory: string;
  keepLevel: boolean;
  /** Limit for the whole start; null waits as long as the nodes make progress. */
  timeoutMs: number | null;
}

export interface UpEnvironment extends ClusterEnvironment {
  makeIdentity: CreateIdentity;
  /** The program's version. */
  version: string;
  /** Reports the progress of a slow start. */
  progress(line: string): void;
}

export interface UpResult {
  cluster: ClusterFile;
  leader: string;
  shape: DirectoryFile;
  /** The URL of the files page, if a node serves it. */
  pageUrl: string | null;
  /** Names of the nodes that this call started. */
  started: string[];
  createdFirstVolume: boolean;
  /** The feature level to which an existing cluster was raised, or null if it was not raised. */
  raisedTo: number | null;
}

/** Aborting `signal` cancels the start and stops the nodes that it had started. */
export async function up(request: UpRequest, environment: UpEnvironment, signal: AbortSignal): Promise<UpResult> {
  const { directory } = request;
  if (request.nodes !== null && !NODE_COUNTS.includes(request.nodes)) {
    throw new ArchipelagoError(
      'invalid-argument',
      `--nodes must be one of ${NODE_COUNTS.join(', ')}, not ${request.nodes}`,
      {
        hint: 'an even number of nodes tolerates no more failures than one node fewer',
      },
    );
  }
  checkSocketPaths(directory, request.nodes ?? 1);
  checkServiceNodes(directory, environment);
  mkdirSync(directory, { recursive: true });
  const unlock = await lockDirectory(directory);
  try {
    const shape = await prepareDirectory(directory, request, environment.makeIdentity, environment.note);
    checkSocketPaths(directory, shape.nodes);
    const nodes = inspect(directory, shape);
    if (nodes.length === 0) {
      throw new ArchipelagoError('not-found', `${directory} has no nodes left`, {
        hint: 'restore its nodes, or use another --data directory',
      });
    }
    refuseOtherCeph(directory, request.ceph, nodes[0]!.config.store);
    refuseOtherDiskCache(request.diskCache, nodes[0]!.config);
    refuseOtherKeyFile(request.keyFile, nodes[0]!.config);
    refuseOtherLocations(directory, request, nodes[0]!.config);
    return await start(request, shape, nodes, environment, signal);
  } finally {
    await unlock();
  }
}

/**
 * Guards a host that has service nodes. In its data directory, a new cluster would overwrite the node.toml of a node
 * that has not started yet. Elsewhere it may be a mistake, so this prints a note.
 */
function checkServiceNodes(directory: string, { note }: UpEnvironment): void {
  const host = hostPaths();
  const [node] = serviceNodes(host);
  if (host === null || node === undefined || readDirectoryFile(directory) !== null) return;
  if (resolvedPath(directory) === resolvedPath(host.data)) {
    throw new ArchipelagoError('conflict', `${directory} has the node ${node}, which systemd runs`, {
      hint: startHint(host),
    });
  }
  note(
    `This creates a separate cluster in ${directory}. ` +
      `The node ${node} of this host is run by systemd, and is not part of it.`,
  );
}

function checkSocketPaths(directory: string, count: number): void {
  // For nodes that do not exist yet, checking the longest name is enough.
  const { directory: home } = nodePaths(directory, nodeNames(count).at(-1)!);
  for (const socket of ['admin.sock', 'nbd.sock']) checkSocketPath(`${home}/${socket}`);
}

async function start(
  { directory, keepLevel, timeoutMs }: UpRequest,
  shape: DirectoryFile,
  nodes: readonly LocalNode[],
  environment: UpEnvironment,
  interrupted: AbortSignal,
): Promise<UpResult> {
  const isNew = !shape.firstVolumeMade;
  const missing = nodes.filter(({ running }) => running === null);
  // The nodes of a new cluster outlive an `up` that was killed, and this run finishes the setup.
  if (missing.length === 0 && !isNew) {
    writeClusterFile(directory, clusterFileOf(nodes));
    throw new ArchipelagoError('already-running', `all ${nodes.length} nodes of ${directory} are already running`, {
      hint: 'the cluster needs no further start; `archipelago down` stops it',
    });
  }
  const monitor = monitorOf(nodes, timeoutMs, environment);
  const failed = new AbortController();
  const signal = AbortSignal.any([interrupted, monitor.signal, failed.signal]);
  const daemons: Daemon[] = [];
  try {
    for (const node of missing) {
      const daemon = await startDaemon(node, environment, keepLevel && isNew ? ['--keep-level'] : []);
      daemons.push(daemon);
      node.running = daemon.identity;
      signal.throwIfAborted();
    }
    const starting = new StartingCluster(daemons, monitor, environment, signal);
    const { members, leader } = await starting.waitUntilReady(nodes);
    if (isNew) {
      if (!keepLevel) await raiseNewCluster(starting, members, environment.version);
      await createFirstVolume(starting, members[0]!.node);
      writeDirectoryFile(directory, { ...shape, firstVolumeMade: true });
    }
    // Scripts wait for this file, so a new cluster gets it only when the setup is complete.
    const cluster = clusterFileOf(members.map(({ node }) => node));
    writeClusterFile(directory, cluster);
    const raisedTo = keepLevel || isNew ? null : await finishUpgrade(starting, members, environment, interrupted);
    const started = members.filter(({ node }) => missing.includes(node)).map(({ node }) => node.config.name);
    const pageUrl = members.map(({ node }) => filesUrl(node.config)).find(Boolean) ?? null;
    return { cluster, leader, shape, pageUrl, started, createdFirstVolume: isNew, raisedTo };
  } catch (error) {
    failed.abort(error);
    monitor.stop();
    await stopStarted(daemons, environment);
    throw error;
  } finally {
    monitor.stop();
  }
}

function monitorOf(
  nodes: readonly LocalNode[],
  timeoutMs: number | null,
  { clock, progress }: UpEnvironment,
): StartMonitor {
  const activity = (name: string) => {
    const { running } = nodes.find(({ paths }) => paths.name === name)!;
    return running === null ? [] : groupActivity(running);
  };
  return new StartMonitor({
    nodes: nodes.map(({ paths }) => paths.name),
    activity,
    timeoutMs,
    clock,
    report: progress,
  });
}

async function stopStarted(daemons: readonly Daemon[], environment: ClusterEnvironment): Promise<void> {
  // A paused process does not handle SIGTERM.
  for (const pid of daemons.flatMap(({ identity }) => groupMembers(identity))) signalProcess(pid, 'SIGCONT');
  await stopDaemons(
    daemons.map(({ node }) => node),
    environment,
  );
}

function clusterFileOf(nodes: readonly LocalNode[]): ClusterFile {
  return {
    nodes: nodes.map(({ config, running }) => ({
      name: config.name,
      peerId: (config.bootstrap ?? config.join)?.members.find(({ name }) => name === config.name)?.peerId ?? '',
      pid: running?.pid ?? 0,
      adminSocket: config.http.socket,
      nbdSocket: config.nbd.socket,
      httpUrl: config.http.listen === null ? null : `http://${config.http.listen.host}:${config.http.listen.port}`,
      listen: config.listen,
    })),
  };
}

async function createFirstVolume(starting: StartingCluster, node: LocalNode): Promise<void> {
  starting.beginStep(`creating the volume '${FIRST_VOLUME.name}'`);
  try {
    await starting.retry(node, (request) => request('createVolume', { body: FIRST_VOLUME }));
  } catch (error) {
    // An earlier attempt created it: one that timed out, or one by an `up` that was killed.
    if (ArchipelagoError.from(error, 'creating the first volume').code !== 'exists') throw error;
  }
}
