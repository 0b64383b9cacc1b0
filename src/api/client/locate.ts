/** Locates the node that a command connects to. */

import { type Dirent, existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import {
  ArchipelagoError,
  type Clock,
  type HostPaths,
  hasReason,
  hostPaths,
  isSystemError,
  isTenant,
  serviceNodes,
  startHint,
} from '../../base/index.ts';
import { AdminClient } from './client.ts';
import type { NodeWatch } from './node-watch.ts';
import { remoteEndpoint } from './remote.ts';

/** A node that does not respond in time is skipped. On a busy host, all nodes may miss the first timeout. */
const PROBE_TIMEOUTS_MS = [1_500, 5_000];
const SYSTEM_DIRECTORY = '/run/archipelago';
const DEFAULT_DIRECTORY = 'archipelago-data';
const TENANT_HINT =
  "this command is for the cluster's operator, who names a node with --socket; " +
  'your key works with `archipelago objects`, `sync`, `share`, `key` and `member`';

export interface LocateOptions {
  socket?: string | undefined;
  node?: string | undefined;
}

interface Candidate {
  name: string | null;
  socketPath: string;
}

export interface LocateContext {
  env: Readonly<Record<string, string | undefined>>;
  cwd: string;
  /** The directories of the systemd-managed nodes on this host. */
  host?: HostPaths | null;
  warn?: (message: string) => void;
}

export function currentContext(): LocateContext {
  let cwd = '.';
  try {
    cwd = process.cwd();
  } catch {
    // The directory was removed, so it contains no cluster. A node that is named explicitly still works.
  }
  return { env: process.env, cwd, host: hostPaths(), warn: warnOnce };
}

let hasWarned = false;

/** A command locates its node again for each request. */
function warnOnce(message: string): void {
  if (!hasWarned) process.stderr.write(`warning: ${message}\n`);
  hasWarned = true;
}

/** --socket takes precedence over ARCHIPELAGO_URL, and that over ARCHIPELAGO_SOCKET and the nodes of this host. */
export function isRemote({ socket }: LocateOptions, { env }: Pick<LocateContext, 'env'>): boolean {
  return socket === undefined && Boolean(env['ARCHIPELAGO_URL']);
}

/**
 * Throws if ARCHIPELAGO_URL applies to a command that uses this host's sockets, devices or processes. Those may belong
 * to another cluster, which has volumes with the same names and ids.
 */
export function refuseRemote(
  command: string,
  options: LocateOptions,
  context: Pick<LocateContext, 'env'>,
  remedy = 'run it on the host of a node; for a node of this host, unset ARCHIPELAGO_URL',
): void {
  if (!isRemote(options, context)) return;
  const message = `\`${command}\` works only with a node on this host, but ARCHIPELAGO_URL is set`;
  throw new ArchipelagoError('invalid-argument', message, { hint: remedy });
}

interface ConnectOptions extends LocateOptions, NodeWatch {
  /** The request changes the state of the node that receives it, so a lapse of its lease must not select another. */
  readonly actsOnNode?: boolean | undefined;
}

export async function connect(options: ConnectOptions, clock: Clock, context: LocateContext): Promise<AdminClient> {
  if (isRemote(options, context)) return connectRemote(options, clock, context);
  const candidates = locate(options, context);
  const clients = candidates.map(({ socketPath }) => new AdminClient(socketPath, clock, {}, options));
  // With a single candidate, the error of the real request is more informative than a probe.
  if (clients.length === 1) return clients[0]!;
  for (const timeoutMs of PROBE_TIMEOUTS_MS) {
    const client = await choose(clients, timeoutMs, options.actsOnNode === true);
    if (client !== null) return client;
  }
  const tried = candidates.map(({ socketPath }) => socketPath).join(', ');
  throw new ArchipelagoError('unavailable', `no node responds; tried ${tried}`, {
    hint: startHint(context.host ?? null),
  });
}

/** Returns the first node that is ready, or else the first that responds: some commands need no lease or quorum. */
async function choose(clients: readonly AdminClient[], timeoutMs: number, takesAny: boolean) {
  let responsive: AdminClient | null = null;
  for (const client of clients) {
    const error = await client.checkReady({ timeoutMs }).then(
      () => null,
      (thrown: ArchipelagoError) => thrown,
    );
    if (error === null) return client;
    if (error.code === 'timeout' || responsive !== null || !(await client.isAlive(timeoutMs))) continue;
    if (takesAny) return client;
    responsive = client;
  }
  return responsive;
}

async function connectRemote(options: ConnectOptions, clock: Clock, context: LocateContext): Promise<AdminClient> {
  const { node } = options;
  const endpoint = remoteEndpoint(context.env, clock, context.warn ?? (() => undefined));
  const client = new AdminClient(endpoint, clock, {}, options);
  if (node === undefined) return client;
  // Locks and opens apply to the node that receives the request, so --node must never be ignored.
  const { name } = await client.request('identity');
  if (name === node) return client;
  throw new ArchipelagoError('invalid-argument', `ARCHIPELAGO_URL is the address of node ${name}, not of '${node}'`, {
    hint: `set it to the admin API of '${node}', or leave --node out`,
  });
}

/** Returns the candidate nodes on this host, at least one. */
export function locate(options: LocateOptions, context: LocateContext): Candidate[] {
  try {
    return findCandidates(options, context);
  } catch (error) {
    if (!hasReason(error, 'no-node') || !isTenant(context.env)) throw error;
    throw new ArchipelagoError(error.code, error.message, { cause: error, reason: 'no-node', hint: TENANT_HINT });
  }
}

function findCandidates({ socket, node }: LocateOptions, context: LocateContext): Candidate[] {
  const { env, cwd, host = null } = context;
  const given = socket ?? (env['ARCHIPELAGO_SOCKET'] || undefined);
  if (given !== undefined) {
    const socketPath = resolve(cwd, given);
    // Sockets are in DIR/<name>/, so the other nodes are in DIR too.
    return node === undefined ? [{ name: null, socketPath }] : findNode(node, dirname(dirname(socketPath)), host);
  }
  const directories = dataDirectories(context);
  for (const directory of directories) {
    const nodes = nodesIn(directory, host);
    if (nodes.length > 0) return node === undefined ? nodes : findNode(node, directory, host);
    // The next directory has another cluster, whose volumes may have the same names.
    if (hasCluster(directory)) throw stoppedClusterError(directory);
  }
  const places = directories.map((directory, index) => (index === 0 ? `./${DEFAULT_DIRECTORY}` : directory));
  throw new ArchipelagoError('unavailable', `found no running node in ${places.join(', ')}`, {
    hint: `${startHint(host)}, or name the socket of a node with --socket`,
    reason: 'no-node',
  });
}

/** True if a cluster or a node was set up in the directory, whether or not it runs. */
function hasCluster(directory: string): boolean {
  const isNode = (name: string) =>
    existsSync(join(directory, name, 'node.toml')) && !existsSync(join(directory, name, 'removed'));
  return listing(directory).some(({ name }) => name === 'archipelago.json' || isNode(name));
}

function stoppedClusterError(directory: string): ArchipelagoError {
  const isFromUp = existsSync(join(directory, 'archipelago.json'));
  const start = isFromUp ? `start it with \`archipelago up --data ${directory}\`` : 'start one of its nodes';
  return new ArchipelagoError('unavailable', `found no running node in ${directory}: its cluster is stopped`, {
    hint: `${start}, or name the socket of another cluster's node with --socket`,
  });
}

/** Returns the directories in which commands search for nodes, in order. The first that has a cluster decides. */
export function dataDirectories({ env, cwd, host }: LocateContext): string[] {
  return [join(cwd, DEFAULT_DIRECTORY), env['ARCHIPELAGO_RUN_DIR'] || SYSTEM_DIRECTORY, ...(host ? [host.data] : [])];
}

function findNode(node: string, directory: string, host: HostPaths | null): Candidate[] {
  const nodes = nodesIn(directory, host);
  const found = nodes.find(({ name }) => name === node);
  if (found !== undefined) return [found];
  const known = nodes.map(({ name }) => name).join(', ');
  const local = serviceNodes(host);
  if (local.length > 0 && (directory === host?.data || directory === SYSTEM_DIRECTORY)) {
    throw new ArchipelagoError('not-found', `node '${node}' is not on this host, which has ${local.join(', ')}`, {
      hint: `--node selects the local node that runs the command: run it on the host of ${node}, or leave --node out`,
    });
  }
  throw new ArchipelagoError('not-found', `${directory} has no node '${node}'`, {
    hint: known === '' ? 'name its socket with --socket' : `it has ${known}`,
  });
}

function nodesIn(directory: string, host: HostPaths | null): Candidate[] {
  const services = directory === host?.data ? serviceNodes(host) : [];
  const configured = services.map((name) => ({ name, socketPath: configuredSocket(join(directory, name)) }));
  return [
    ...configured,
    ...runningNodesIn(directory, host).filter(({ name }) => name === null || !services.includes(name)),
  ];
}

/** Returns the socket from node.toml, even if the node is down: the CSI driver and Ganeti may start before it. */
function configuredSocket(home: string): string {
  // Loaded lazily, so that commands on other hosts start without it.
  const { parse } = createRequire(import.meta.url)('smol-toml') as typeof import('smol-toml');
  try {
    const { dataDirectory = '.', http } = parse(readFileSync(join(home, 'node.toml'), 'utf8')) as {
      dataDirectory?: string;
      http?: { socket?: string };
    };
    return resolve(home, dataDirectory, http?.socket ?? 'admin.sock');
  } catch {
    // The file is unreadable or being edited. Connecting to the default socket produces a clearer error.
    return join(home, 'admin.sock');
  }
}

/** Returns the nodes in cluster.json or, without that file, those whose sockets are in the directory. */
function runningNodesIn(directory: string, host: HostPaths | null): Candidate[] {
  const file = join(directory, 'cluster.json');
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    // A working directory that this user cannot enter, as after `sudo -u` in /root, has no cluster of this user.
    if (isSystemError(error, 'EACCES') && existsSync(directory)) {
      const own = serviceNodes(host).length > 0 ? '' : ', or start your own cluster with `archipelago up`';
      const hint = `run the command as the user of the node, name a socket with --socket${own}`;
      throw new ArchipelagoError('forbidden', `no permission to read ${file}`, {
        cause: error,
        hint,
        reason: 'no-node',
      });
    }
    return socketsIn(directory);
  }
  try {
    const { nodes } = JSON.parse(text) as { nodes: { name: string; adminSocket: string }[] };
    return nodes.map(({ name, adminSocket }) => ({ name, socketPath: adminSocket }));
  } catch (error) {
    throw new ArchipelagoError('corrupt', `${file} is not a valid cluster file of \`archipelago up\``, {
      cause: error,
    });
  }
}

/** A node's socket is either in the directory itself or in a subdirectory with the node's name. */
function socketsIn(directory: string): Candidate[] {
  const entries = listing(directory);
  if (entries.some((entry) => entry.name === 'admin.sock'))
    return [{ name: null, socketPath: join(directory, 'admin.sock') }];
  return entries
    .filter(
      (entry) =>
        entry.isDirectory() &&
        listing(join(directory, entry.name)).some((inner) => inner.isSocket() && inner.name === 'admin.sock'),
    )
    .map(({ name }) => ({ name, socketPath: join(directory, name, 'admin.sock') }));
}

function listing(directory: string): Dirent[] {
  try {
    return readdirSync(directory, { withFileTypes: true });
  } catch {
    // The directory is missing or unreadable, so it has no usable node.
    return [];
  }
}
