/**
 * `archipelago cluster init`: sets up the first node of a new cluster as a service. A run that is interrupted before
 * node.toml exists leaves nothing of consequence. After that, the same command resumes from that file.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { stringify } from 'smol-toml';
import type { CliHandlers, CliOutput } from '../../api/host/commands.ts';
import {
  ArchipelagoError,
  HOST_DIRECTORY,
  installation,
  nodeNameProblem,
  refuseProblem,
  writeAtomically,
} from '../../base/index.ts';
import { loadConfig, type NodeConfig, parseConfig } from '../../daemon/config.ts';
import { type NodePaths, nodePaths, readDirectoryFile } from '../../daemon/layout.ts';
import { lockDirectory } from '../../daemon/lock.ts';
import { refuseRemoved } from '../../daemon/start-checks.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { requireServiceHost } from '../../daemon/systemd.ts';
import type { SystemUser } from '../../daemon/users.ts';
import { loadOrCreateIdentity } from '../../net/index.ts';
import { checkSocketPath } from '../../sockets/unix-socket.ts';
import { nextPort, parseListenAddress } from '../local/addresses.ts';
import { cephTable, notForStore } from '../local/directory.ts';
import { diskCacheKeys } from '../local/disk-cache.ts';
import { objectsTable, placementKeys, refuseOtherSettings, refuseUsed } from '../local/new-node.ts';
import { checkNewKey, keyFileKeys } from '../local/store-key.ts';
import { finishNewCluster, isUnfinished, markUnfinished, UNFINISHED_FILE } from './new-cluster.ts';
import { prepareStoreDirectory } from './new-store.ts';
import {
  checkHost,
  checkStore,
  chooseUser,
  hostNodes,
  type ServiceEnvironment,
  serviceLine,
  serviceResult,
  startService,
} from './service.ts';

type InitOptions = Parameters<CliHandlers['init']>[0];

export async function initCommand(
  options: InitOptions,
  output: CliOutput,
  environment: ServiceEnvironment,
): Promise<void> {
  const { name } = options;
  refuseProblem(`the node name '${name}'`, nodeNameProblem(name));
  const paths = nodePaths(HOST_DIRECTORY, name);
  checkSocketPath(join(paths.directory, 'admin.sock'));
  const newId = randomBytes(16).toString('hex');
  const toml = (peerId: string) => nodeToml(options, newId, peerId);
  const planned = parseConfig(toml('unknown'), paths.config);
  refuseOverlap(planned);
  requireServiceHost('cluster init', '`archipelago up` starts a cluster without systemd');
  const unlock = await lockDirectory(HOST_DIRECTORY);
  try {
    const existing = existingNode(paths, planned);
    const { store } = planned;
    const notes = await checkNewKey(
      keyFileOf(store),
      store.kind === 'file' ? store.directory : undefined,
      existing === null,
    );
    const user = chooseUser(existing ?? planned, options.user);
    await checkHost(existing ?? planned, user);
    if (existing === null) await createNode(paths, planned, toml, user, environment);
    else
      await checkStore(
        existing,
        user,
        !existsSync(existing.raftDirectory) || isUnfinished(paths.directory),
        environment,
      );
    const config = loadConfig(paths.config);
    await startService(config, user, options.timeoutMs, environment);
    const created = isUnfinished(paths.directory);
    if (created) await finishNewCluster(config, environment.clock);
    const { peerId } = config.bootstrap!.members.find((member) => member.name === name)!;
    output.result(
      { ...serviceResult(config, user), peerId, clusterId: config.clusterId, created },
      [...notes, describe(config, user, created)].join('\n'),
    );
  } finally {
    await unlock();
  }
}

function nodeToml(options: InitOptions, clusterId: string, peerId: string): string {
  const { name } = options;
  const control = parseListenAddress(options.listen, '--listen');
  const data =
    options.dataListen === null ? nextPort(control) : parseListenAddress(options.dataListen, '--data-listen');
  const content = {
    name,
    clusterId,
    listen: control,
    dataListen: data,
    ...placementKeys(options),
    store: {
      ...storeTable(options),
      ...diskCacheKeys(options.diskCache, options.store, name),
      ...keyFileKeys(options.keyFile, options.store),
    },
    ...objectsTable(options.objects),
    bootstrap: { members: [{ name, peerId, control, data }] },
  };
  return (
    '# Written by `archipelago cluster init`; ' +
    `all keys are explained in docs/reference/configuration.md.\n\n${stringify(content)}`
  );
}

function storeTable({ store, storeDirectory, ceph }: InitOptions): object {
  if (store === 'rados') {
    if (storeDirectory !== null) throw notForStore('--store-directory', store);
    return cephTable({ ...ceph, conf: ceph.conf === null ? null : resolve(ceph.conf) });
  }
  if (storeDirectory === null || storeDirectory === '') {
    throw new ArchipelagoError('invalid-argument', 'the cluster needs a store', {
      hint: 'add --store-directory DIR for a directory that all hosts mount, or --store rados for Ceph',
    });
  }
  if (Object.values(ceph).some((value) => value !== null)) throw notForStore('--ceph-… options', 'file');
  return { kind: 'file', directory: resolve(storeDirectory), sharedDirectory: true };
}

function refuseOverlap({ store, dataDirectory }: NodeConfig): void {
  if (store.kind !== 'file') return;
  const contains = (outer: string, inner: string) => join(inner, '/').startsWith(join(outer, '/'));
  if (!contains(store.directory, dataDirectory) && !contains(dataDirectory, store.directory)) return;
  throw new ArchipelagoError(
    'invalid-argument',
    `the store ${store.directory} overlaps the node's directory ${dataDirectory}`,
    {
      hint: 'give the store a directory of its own',
    },
  );
}

/** Returns the node from an earlier `init` with the same settings, or null on a host without a node. */
function existingNode(paths: NodePaths, planned: NodeConfig): NodeConfig | null {
  const nodes = hostNodes();
  const own = nodes.find(({ name, bootstrap }) => name === planned.name && bootstrap !== null);
  const other = own === undefined ? nodes[0] : undefined;
  if (other !== undefined || readDirectoryFile(HOST_DIRECTORY) !== null) {
    const what =
      other === undefined
        ? `the cluster that \`archipelago up\` created in ${HOST_DIRECTORY}`
        : `the node ${other.name}`;
    throw new ArchipelagoError('exists', `this host already has ${what}`, {
      hint:
        `\`archipelago node enable ${other?.name ?? 'NODE'}\` runs it as a service; ` +
        'other hosts join with `archipelago cluster join`',
    });
  }
  refuseRemoved(planned);
  if (own === undefined) refuseUsed(paths.directory, [UNFINISHED_FILE]);
  else refuseOtherSettings(own, planned);
  return own ?? null;
}

async function createNode(
  paths: NodePaths,
  planned: NodeConfig,
  toml: (peerId: string) => string,
  user: SystemUser,
  environment: ServiceEnvironment,
): Promise<void> {
  const rollBack = planned.store.kind === 'file' ? prepareStoreDirectory(planned.store.directory, user) : null;
  await checkStore(planned, user, true, environment).catch((error: unknown) => {
    rollBack?.();
    throw error;
  });
  mkdirSync(paths.directory, { recursive: true, mode: 0o750 });
  const { peerId } = await loadOrCreateIdentity(paths.identity);
  markUnfinished(paths.directory);
  writeAtomically(paths.config, toml(peerId));
}

function describe(config: NodeConfig, user: SystemUser, created: boolean): string {
  const isPackaged = installation().kind === 'deb';
  const keyFile = keyFileOf(config.store);
  return [
    created ? `Created the cluster ${config.clusterId}.` : `This host already has the cluster ${config.clusterId}.`,
    serviceLine(config, user),
    '',
    keyFile === undefined
      ? 'On each further host:'
      : `On each further host, after you have copied the key to ${keyFile}:`,
    `  ssh ${config.listen.split('/')[2]} archipelago cluster invite | archipelago cluster join - --name NAME ` +
      `--listen ADDRESS${isPackaged ? '' : ` --data ${HOST_DIRECTORY}`}`,
    ...(isPackaged ? [] : ['  archipelago node enable NAME']),
    'A first volume, and the dashboard:',
    '  archipelago volume create disk1 --size 10G',
    '  archipelago dashboard',
  ].join('\n');
}
