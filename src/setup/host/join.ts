/**
 * `archipelago cluster join`: creates a new node's directory and joins it to the cluster. The command can be repeated
 * after any interruption: until node.toml is written only the identity exists, and the cluster accepts a retry with it.
 * On a packaged host, it then starts the node as a service.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { stringify } from 'smol-toml';
import type { CliOutput, JoinOptions } from '../../api/host/commands.ts';
import {
  ArchipelagoError,
  type Clock,
  HOST_DIRECTORY,
  hasSystemd,
  installation,
  nodeNameProblem,
  readSmallInput,
  refuseProblem,
  serviceStartCommand,
  unitOf,
  writeAtomically,
} from '../../base/index.ts';
import { checkFileStore } from '../../blocker/index.ts';
import { decodeToken, type JoinResponse, type JoinToken } from '../../cluster/joining.ts';
import { bootId } from '../../daemon/boot-id.ts';
import { type FirstMember, loadConfig, type NodeConfig, parseConfig } from '../../daemon/config.ts';
import {
  type DirectoryFile,
  type NodePaths,
  nodeNames,
  nodePaths,
  readDirectoryFile,
  writeDirectoryFile,
} from '../../daemon/layout.ts';
import { lockDirectory } from '../../daemon/lock.ts';
import { checkStoreKey } from '../../daemon/open-store.ts';
import { lackingKey } from '../../daemon/shared-key.ts';
import { refuseRemoved } from '../../daemon/start-checks.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { requireServiceHost } from '../../daemon/systemd.ts';
import { giveDirectory, isRoot, ROOT, type SystemUser } from '../../daemon/users.ts';
import { loadOrCreateIdentity } from '../../net/index.ts';
import { checkSocketPath, closedDirectory } from '../../sockets/unix-socket.ts';
import { quoted } from '../../terminal/text.ts';
import { nextPort, parseListenAddress } from '../local/addresses.ts';
import { diskCacheDirectory, diskCacheKeys, prepareDiskCache } from '../local/disk-cache.ts';
import { type JoinEnvironment, requestJoin } from '../local/join-request.ts';
import { objectsTable, placementKeys, refuseOtherSettings, refuseUsed } from '../local/new-node.ts';
import { freePorts } from '../local/ports.ts';
import { keyFileKeys, refuseKeyInStore } from '../local/store-key.ts';
import { checkAccess } from './access.ts';
import { checkStoreOwner, withStoreHint } from './access-check/files.ts';
import { userForStore } from './enable.ts';
import { checkHost, checkStore, chooseUser, hostNodes, serviceLine, serviceResult, startService } from './service.ts';

const DEFAULT_DIRECTORY = 'archipelago-data';
/** Matches the loopback addresses that `archipelago up` assigns. */
const LOOPBACK = /^\/ip4\/(127\.[\d.]+)\//;

interface Addresses {
  control: string;
  data: string;
}

/** A node that has not joined yet. */
interface Plan {
  readonly token: JoinToken;
  readonly directory: string;
  readonly paths: NodePaths;
  /** Validated before joining, so that the cluster never gains a member that cannot start. */
  readonly config: NodeConfig;
  toml(joined: JoinResponse): string;
}

export async function joinCommand(
  options: JoinOptions,
  output: CliOutput,
  environment: JoinEnvironment,
): Promise<void> {
  const token = await readToken(options.token);
  refuseProblem(`the node name '${options.name}'`, nodeNameProblem(options.name));
  const isService = isForService(options, token);
  if (isService) requireServiceHost('cluster join', 'with --data DIR it only creates the files of the node');
  const plan = await planNode(
    options,
    token,
    isService ? HOST_DIRECTORY : resolve(options.directory ?? DEFAULT_DIRECTORY),
  );
  const unlock = await lockDirectory(plan.directory);
  try {
    await (isService ? joinAsService : joinOnly)(plan, options, output, environment);
  } finally {
    await unlock();
  }
}

async function readToken(argument: string): Promise<JoinToken> {
  // Read asynchronously: the command that prints the token may still be running.
  const given =
    argument === '-' ? String(await readSmallInput(process.stdin, { what: 'the token on standard input' })) : argument;
  if (given.trim() !== '') return decodeToken(given);
  throw new ArchipelagoError(
    'invalid-argument',
    argument === '-' ? 'there is no token on standard input' : 'the token is empty',
    {
      hint:
        'the command that should print it has probably failed: ' +
        'run `archipelago cluster invite` on a host of the cluster',
    },
  );
}

/**
 * Returns false for a cluster that `up` created in the current directory: its nodes go there, even on a packaged host.
 */
function isForService({ directory, listen }: JoinOptions, token: JoinToken): boolean {
  if (directory !== null || installation().kind !== 'deb') return false;
  return listen !== null || readDirectoryFile(resolve(DEFAULT_DIRECTORY))?.clusterId !== token.cluster;
}

async function planNode(options: JoinOptions, token: JoinToken, directory: string): Promise<Plan> {
  const { name } = options;
  const paths = nodePaths(directory, name);
  for (const socket of ['admin.sock', 'nbd.sock']) checkSocketPath(join(paths.directory, socket));
  const store = {
    ...storeFor(token, options.storeDirectory),
    ...diskCacheKeys(options.diskCache, token.store.kind, name),
    ...keyFileKeys(options.keyFile, token.store.kind),
  };
  if (store.kind === 'file') refuseKeyInStore(store.keyFile, store.directory);
  const { control, data } = await addressesFor(options, token);
  const inside = store.kind === 'file' && store.directory.startsWith(`${directory}/`);
  const own = {
    name,
    clusterId: token.cluster,
    listen: control,
    dataListen: data,
    ...placementKeys(options),
    store: inside ? { ...store, directory: relative(paths.directory, store.directory) } : store,
    ...objectsTable(options.objects),
  };
  const toml = ({ raft, lease, ...joined }: JoinResponse) =>
    '# Written by `archipelago cluster join`; all keys are explained in docs/reference/configuration.md.\n\n' +
    `${stringify({ ...own, raft, lease, join: joined })}`;
  const config = parseConfig(
    toml({ members: [{ name, peerId: 'unknown', control, data }], raft: {}, lease: {} }),
    paths.config,
  );
  return { token, directory, paths, config, toml };
}

async function joinOnly(
  plan: Plan,
  options: JoinOptions,
  output: CliOutput,
  environment: JoinEnvironment,
): Promise<void> {
  const { token, directory, paths } = plan;
  const user = await checkPlainNode(plan.config, options.user ?? null, environment.clock);
  const shape = readDirectoryFile(directory);
  if (shape !== null) checkCluster(directory, shape, token, paths.name);
  prepareDiskCache(diskCacheDirectory(plan.config), user);
  const config = await redeem(plan, environment);
  if (user !== null) {
    giveDirectory(paths.directory, user);
    const closed = closedDirectory(paths.config, String(user.gid));
    output.note(
      `The node runs as ${user.name}, the owner of the ` +
        `store${closed === null ? '' : `. That user must be able to enter ${closed}`}.`,
    );
  }
  if (shape !== null) writeDirectoryFile(directory, { ...shape, joined: [...shape.joined, paths.name] });
  const next = ['Next steps:', `  ${startCommand(config, directory, shape)}`, '  archipelago cluster status'];
  const isElsewhere = shape === null && options.listen !== null && directory !== HOST_DIRECTORY && hasSystemd();
  const asService =
    `To run it as the unit ${unitOf(paths.name)} instead, move ${paths.directory} into ${HOST_DIRECTORY} and type ` +
    `\`archipelago node enable ${paths.name}\`.`;
  output.result(joinResult(config), describe(config, isElsewhere ? [...next, '', asService] : next));
}

/** Checks store access. Returns the user that will own the node's directory, or null to keep the current user. */
async function checkPlainNode(config: NodeConfig, wanted: string | null, clock: Clock): Promise<SystemUser | null> {
  const { store, clusterId } = config;
  const user =
    isRoot() && (installation().kind === 'deb' || wanted !== null) ? userForStore(config, wanted, false) : null;
  if (user !== null && user.uid !== 0) {
    await checkAccess(config, user, false, clock);
    return user;
  }
  if (store.kind === 'file') {
    // Otherwise the node would initialize a wrong directory as a new store, in which every block is missing.
    await checkFileStore(store.directory, clusterId).catch((error: unknown) => Promise.reject(withStoreHint(error)));
    if (isRoot()) checkStoreOwner(store.directory, ROOT);
  }
  if (keyFileOf(store) !== undefined) await checkStoreKey(store, clusterId);
  return null;
}

async function joinAsService(
  plan: Plan,
  options: JoinOptions,
  output: CliOutput,
  environment: JoinEnvironment,
): Promise<void> {
  const services = { clock: environment.clock, note: output.note };
  const existing = findJoinedNode(plan, options.listen !== null);
  const planned = existing ?? plan.config;
  const user = chooseUser(planned, options.user ?? null);
  await checkHost(planned, user);
  await checkStore(planned, user, false, services);
  if (existing === null) output.note('Joining the cluster.');
  const config = existing ?? (await redeem(plan, environment));
  await startService(config, user, options.timeoutMs ?? null, services);
  output.result(
    { ...joinResult(config), ...serviceResult(config, user) },
    describe(config, [serviceLine(config, user)]),
  );
}

/**
 * Returns the node from an earlier run of this command, or null. Without --listen each run picks new ports, so the
 * settings cannot be compared.
 */
function findJoinedNode({ token, paths, config }: Plan, isComparable: boolean): NodeConfig | null {
  const foreign = hostNodes().find(({ clusterId }) => clusterId !== token.cluster);
  if (foreign !== undefined) {
    throw new ArchipelagoError('conflict', `this host already has the node ${foreign.name} of another cluster`, {
      hint: 'a host serves one cluster; docs/guides/operating.md describes how to remove a node from a host',
    });
  }
  refuseRemoved(config);
  const existing = existsSync(paths.config) ? loadConfig(paths.config) : null;
  if (existing === null || existing.join === null || existing.clusterId !== token.cluster) {
    refuseUsed(paths.directory);
    return null;
  }
  if (isComparable) refuseOtherSettings(existing, config);
  return existing;
}

/** Redeems the invitation and writes node.toml. */
async function redeem(
  { token, paths, directory, config, toml }: Plan,
  environment: JoinEnvironment,
): Promise<NodeConfig> {
  refuseUsed(paths.directory);
  mkdirSync(directory, { recursive: true });
  mkdirSync(paths.directory, { recursive: true, mode: 0o750 });
  const identity = await loadOrCreateIdentity(paths.identity);
  const self: FirstMember = {
    name: config.name,
    peerId: identity.peerId,
    control: config.listen,
    data: config.dataListen,
  };
  writeAtomically(paths.config, toml(await requestJoin(token, identity, self, environment)));
  return loadConfig(paths.config);
}

/** A directory that `up` created accepts only nodes of the same cluster. */
function checkCluster(directory: string, shape: DirectoryFile, token: JoinToken, name: string): void {
  if (shape.clusterId !== token.cluster) {
    throw new ArchipelagoError('conflict', `${directory} belongs to a different cluster than the token`, {
      hint: 'use another --data directory',
    });
  }
  if ([...nodeNames(shape.nodes), ...shape.joined].includes(name)) {
    throw new ArchipelagoError('exists', `${directory} already has a node ${name}`, { hint: 'choose another --name' });
  }
}

function storeFor(token: JoinToken, given: string | null): JoinToken['store'] {
  if (token.store.kind !== 'file') {
    if (given !== null)
      throw new ArchipelagoError(
        'invalid-argument',
        `--store-directory is for the store file, not ${token.store.kind}`,
      );
    return token.store;
  }
  if (token.host !== undefined && token.host !== bootId()) throw lackingKey();
  return given === null ? token.store : { ...token.store, directory: resolve(given) };
}

async function addressesFor({ listen, dataListen }: JoinOptions, token: JoinToken): Promise<Addresses> {
  if (listen !== null) {
    const control = parseListenAddress(listen, '--listen');
    return { control, data: dataListen === null ? nextPort(control) : parseListenAddress(dataListen, '--data-listen') };
  }
  if (dataListen !== null) throw new ArchipelagoError('invalid-argument', '--data-listen needs --listen');
  const hosts = token.members.flatMap(({ addresses }) => addresses.map((address) => LOOPBACK.exec(address)?.[1]));
  const [host] = hosts;
  if (host === undefined || hosts.includes(undefined)) {
    const hint = 'for example --listen 10.0.0.4';
    throw new ArchipelagoError(
      'invalid-argument',
      "the cluster spans hosts: use --listen to specify this node's address",
      { hint },
    );
  }
  const [control, data] = await freePorts(2, host);
  return { control: `/ip4/${host}/tcp/${control}`, data: `/ip4/${host}/tcp/${data}` };
}

function joinResult({ name, dataDirectory, file, join }: NodeConfig) {
  const { members } = join!;
  const { peerId } = members.find((member) => member.name === name)!;
  return { name, peerId, directory: dataDirectory, config: file, members: members.map((member) => member.name).sort() };
}

function startCommand({ file }: NodeConfig, directory: string, shape: DirectoryFile | null): string {
  const service = serviceStartCommand(file);
  if (service !== null && (shape === null || hostNodes().length > 0)) return service;
  if (shape === null) return `archipelago node start --config ${quoted(file)}`;
  return `archipelago up${resolve(DEFAULT_DIRECTORY) === directory ? '' : ` --data ${quoted(directory)}`} --detach`;
}

function describe(config: NodeConfig, more: readonly string[]): string {
  const { name, members } = joinResult(config);
  return [
    `${name} is a member of the cluster, with ${members.filter((each) => each !== name).join(', ')}.`,
    'It is a learner until it has caught up, and votes when the number of members allows.',
    '',
    ...more,
  ].join('\n');
}
