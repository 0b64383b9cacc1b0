/** Which node the CLI talks to. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { ArchipelagoError, type Clock, type HostPaths, hostPaths, serviceNodes, startHint } from '../base/index.ts';
import { AdminClient } from './client.ts';

/** A node that does not answer this soon is passed over for the next one. */
const PROBE_TIMEOUT_MS = 1_500;
const SYSTEM_DIRECTORY = '/run/archipelago';
const DEFAULT_DIRECTORY = 'archipelago-data';

export interface LocateOptions {
  socket?: string | undefined;
  node?: string | undefined;
}

interface Candidate {
  name: string | null;
  socketPath: string;
}

export interface Surroundings {
  env: Readonly<Record<string, string | undefined>>;
  cwd: string;
  /** Where this host keeps the nodes that systemd runs. */
  host?: HostPaths | null;
}

export function surroundings(): Surroundings {
  let cwd = '.';
  try {
    cwd = process.cwd();
  } catch {
    // It was removed, so no cluster lies in it; one that is named can be asked all the same.
  }
  return { env: process.env, cwd, host: hostPaths() };
}

export async function connect(options: LocateOptions, clock: Clock, around: Surroundings): Promise<AdminClient> {
  const candidates = locate(options, around);
  const clients = candidates.map(({ socketPath }) => new AdminClient(socketPath, clock));
  // With one there is nothing to choose, and its own failure tells more than a probe.
  if (clients.length === 1) return clients[0]!;
  for (const client of clients) if (await client.answers(PROBE_TIMEOUT_MS)) return client;
  const tried = candidates.map(({ socketPath }) => socketPath).join(', ');
  throw new ArchipelagoError('unavailable', `no node answers; tried ${tried}`, {
    hint: startHint(around.host ?? null),
  });
}

/** The nodes in question, at least one. */
export function locate({ socket, node }: LocateOptions, around: Surroundings): Candidate[] {
  const { env, cwd, host = null } = around;
  const given = socket ?? (env['ARCHIPELAGO_SOCKET'] || undefined);
  if (given !== undefined) {
    const socketPath = resolve(cwd, given);
    // A socket lies in DIR/<name>/, so DIR knows its neighbours.
    return node === undefined ? [{ name: null, socketPath }] : named(node, dirname(dirname(socketPath)), host);
  }
  const directories = dataDirectories(around);
  for (const directory of directories) {
    const nodes = nodesIn(directory, host);
    if (nodes.length > 0) return node === undefined ? nodes : named(node, directory, host);
  }
  const places = directories.map((directory, index) => (index === 0 ? `./${DEFAULT_DIRECTORY}` : directory));
  throw new ArchipelagoError('unavailable', `found no running node in ${places.join(', ')}`, {
    hint: `${startHint(host)}, or name the socket of a node with --socket`,
  });
}

/** The directories in which commands look for nodes, in order. */
export function dataDirectories({ env, cwd, host }: Surroundings): string[] {
  return [join(cwd, DEFAULT_DIRECTORY), env['ARCHIPELAGO_RUN_DIR'] || SYSTEM_DIRECTORY, ...(host ? [host.data] : [])];
}

function named(node: string, directory: string, host: HostPaths | null): Candidate[] {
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

/** Whether or not the node runs: the CSI driver and Ganeti may start before it. */
function configuredSocket(home: string): string {
  // Loaded here, so that commands on other hosts start without it.
  const { parse } = createRequire(import.meta.url)('smol-toml') as typeof import('smol-toml');
  try {
    const { dataDirectory = '.', http } = parse(readFileSync(join(home, 'node.toml'), 'utf8')) as {
      dataDirectory?: string;
      http?: { socket?: string };
    };
    return resolve(home, dataDirectory, http?.socket ?? 'admin.sock');
  } catch {
    // Unreadable for this user, or being edited. The connection to the default socket gives the better error.
    return join(home, 'admin.sock');
  }
}

/** From cluster.json, else from the sockets that lie there. */
function runningNodesIn(directory: string, host: HostPaths | null): Candidate[] {
  const file = join(directory, 'cluster.json');
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // A current directory that this user cannot enter, as after `sudo -u` in /root, holds no cluster of this user.
    if (code === 'EACCES' && existsSync(directory)) {
      const own = serviceNodes(host).length > 0 ? '' : ', or start your own cluster with `archipelago up`';
      const hint = `run the command as the user of the node, name a socket with --socket${own}`;
      throw new ArchipelagoError('forbidden', `no permission to read ${file}`, { cause: error, hint });
    }
    return socketsIn(directory);
  }
  try {
    const { nodes } = JSON.parse(text) as { nodes: { name: string; adminSocket: string }[] };
    return nodes.map(({ name, adminSocket }) => ({ name, socketPath: adminSocket }));
  } catch (error) {
    throw new ArchipelagoError('corrupt', `${file} is not what \`archipelago up\` writes`, { cause: error });
  }
}

/** A daemon has its socket in the directory itself or in one of its own name. */
function socketsIn(directory: string): Candidate[] {
  const listing = (path: string) => {
    try {
      return readdirSync(path, { withFileTypes: true });
    } catch {
      // Not there, or not for us: no node to be found here.
      return [];
    }
  };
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
