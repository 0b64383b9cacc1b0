/** Creates the files of a new cluster: identities, ports, a random cluster id, and a node.toml for each node. */
import { randomBytes } from 'node:crypto';
import { existsSync, lstatSync, mkdirSync, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { stringify } from 'smol-toml';
import type { CephOptions, DiskCacheOptions } from '../../api/host/commands.ts';
import { ArchipelagoError, writeAtomically } from '../../base/index.ts';
import type { StoreKind } from '../../blocker/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import {
  type DirectoryFile,
  nodeNames,
  nodePaths,
  readDirectoryFile,
  storeDirectory,
  writeDirectoryFile,
} from '../../daemon/layout.ts';
import { nextPort, parseListenAddress } from './addresses.ts';
import { diskCacheKeys, prepareDiskCache } from './disk-cache.ts';
import { freePorts, ownLoopback } from './ports.ts';
import { checkNewKey, keyFileKeys } from './store-key.ts';

export interface ClusterShape {
  nodes: number;
  store: StoreKind;
  /** For the `rados` store only. Null options use the defaults of node.toml. */
  ceph: CephOptions;
  diskCache?: DiskCacheOptions | undefined;
  keyFile?: string | undefined;
  /** The address at which other hosts reach the single node. Null for a single-host cluster. */
  listen: string | null;
  /** For the `file` store only. Null puts the store in the data directory. */
  storeDirectory: string | null;
}

/** The command-line options. Omitted ones are null. */
export interface ShapeOptions {
  nodes: number | null;
  store: StoreKind | null;
  ceph: CephOptions;
  diskCache?: DiskCacheOptions | undefined;
  keyFile?: string | undefined;
  listen: string | null;
  storeDirectory: string | null;
}

const DEFAULT_NODES = 3;
const DEFAULT_STORE = 'file';

/** The name of each Ceph option on the command line and in node.toml. */
const CEPH_KEYS = {
  conf: { option: '--ceph-conf', key: 'cephConf' },
  user: { option: '--ceph-user', key: 'client' },
  mapsPool: { option: '--ceph-maps-pool', key: 'mapsPool' },
  blocksPool: { option: '--ceph-blocks-pool', key: 'blocksPool' },
  namespace: { option: '--ceph-namespace', key: 'namespace' },
} as const satisfies Record<keyof CephOptions, { option: string; key: string }>;

/** Creates a node's key if it does not exist, and resolves to its PeerId. */
export type CreateIdentity = (path: string) => Promise<string>;

/** Sets up the directory if necessary. Refuses one that was created with other options. */
export async function prepareDirectory(
  directory: string,
  wanted: ShapeOptions,
  makeIdentity: CreateIdentity,
  note: (line: string) => void = () => undefined,
): Promise<DirectoryFile> {
  const existing = readDirectoryFile(directory);
  if (existing === null) {
    const shape = newShape(wanted);
    const notes = await checkNewKey(shape.keyFile, shape.storeDirectory ?? storeDirectory(directory));
    const created = await createDirectory(directory, shape, makeIdentity);
    for (const line of notes) note(line);
    return created;
  }
  if (wanted.nodes !== null && wanted.nodes !== existing.nodes)
    throw optionMismatchError(directory, '--nodes', existing.nodes, wanted.nodes);
  if (wanted.store !== null && wanted.store !== existing.store)
    throw optionMismatchError(directory, '--store', existing.store, wanted.store);
  return existing;
}

function optionMismatchError(directory: string, option: string, has: unknown, requested: unknown): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', `${directory} has ${option} ${has}, not ${requested}`, {
    hint: `omit ${option}, or use another --data directory`,
  });
}

function cephOptions(ceph: CephOptions) {
  return (Object.keys(CEPH_KEYS) as (keyof CephOptions)[]).flatMap((name) =>
    ceph[name] === null ? [] : [{ ...CEPH_KEYS[name], requested: ceph[name] }],
  );
}

/** Returns the `[store]` table of node.toml. */
export function cephTable(ceph: CephOptions): object {
  return {
    kind: 'rados',
    ...Object.fromEntries(cephOptions(ceph).map(({ key, requested }) => [key, requested])),
  };
}

/** Refuses a listen address or store directory that differs from the first node's configuration. */
export function refuseOtherLocations(
  directory: string,
  { listen, storeDirectory }: ShapeOptions,
  config: NodeConfig,
): void {
  if (listen !== null && parseListenAddress(listen, '--listen') !== config.listen)
    throw optionMismatchError(directory, '--listen', config.listen, listen);
  if (storeDirectory === null) return;
  if (config.store.kind !== 'file') throw notForStore('--store-directory', config.store.kind);
  if (storeDirectory !== config.store.directory)
    throw optionMismatchError(directory, '--store-directory', config.store.directory, storeDirectory);
}

/** Refuses Ceph options that differ from an existing node's configuration. */
export function refuseOtherCeph(directory: string, ceph: CephOptions, store: NodeConfig['store']): void {
  for (const { option, key, requested } of cephOptions(ceph)) {
    if (store.kind !== 'rados') throw notForStore(option, store.kind);
    const has = store[key] ?? 'left out';
    if (requested !== has) throw optionMismatchError(directory, option, has, requested);
  }
}

export function notForStore(option: string, store: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', `the store ${store} has no ${option}`, {
    hint: 'add --store rados, or omit the option',
  });
}

function newShape(wanted: ShapeOptions): ClusterShape {
  const store = wanted.store ?? DEFAULT_STORE;
  const nodes = wanted.nodes ?? (store === 'memory' ? 1 : DEFAULT_NODES);
  if (store === 'memory' && nodes !== 1)
    throw new ArchipelagoError('invalid-argument', 'the store memory supports only one node', {
      hint: 'add --nodes 1',
    });
  if (store === 'rados' && wanted.ceph.conf === null)
    throw new ArchipelagoError('invalid-argument', 'the store rados needs --ceph-conf FILE');
  if (store !== 'rados') for (const { option } of cephOptions(wanted.ceph)) throw notForStore(option, store);
  const { ceph, diskCache, listen, storeDirectory } = wanted;
  if (listen !== null && nodes !== 1) {
    const hint = 'add --nodes 1; nodes on other hosts can then join it';
    throw new ArchipelagoError('invalid-argument', '--listen is for a cluster that starts with one node', { hint });
  }
  if (storeDirectory !== null && store !== 'file') throw notForStore('--store-directory', store);
  return {
    nodes,
    store,
    ceph,
    diskCache,
    ...keyFileKeys(wanted.keyFile, store),
    listen: listen === null ? null : parseListenAddress(listen, '--listen'),
    storeDirectory,
  };
}

/**
 * Also repeats an interrupted setup. No node has run from one, because daemons start only after `archipelago.json` is
 * written.
 */
async function createDirectory(
  directory: string,
  shape: ClusterShape,
  makeIdentity: CreateIdentity,
): Promise<DirectoryFile> {
  const names = nodeNames(shape.nodes);
  refuseForeignNodes(directory);
  refuseForeignLinks(directory);
  for (const name of names) prepareDiskCache(diskCacheKeys(shape.diskCache, shape.store, name).diskCache);
  if (shape.store === 'file') mkdirSync(shape.storeDirectory ?? storeDirectory(directory), { recursive: true });
  const host = ownLoopback();
  const ports = await freePorts(4 * shape.nodes, host);
  const clusterId = randomBytes(16).toString('hex');
  const members: Member[] = [];
  for (const [index, name] of names.entries()) {
    const paths = nodePaths(directory, name);
    mkdirSync(paths.directory, { recursive: true, mode: 0o750 });
    members.push({
      name,
      peerId: await makeIdentity(paths.identity),
      control: shape.listen ?? `/ip4/${host}/tcp/${ports[3 * index]}`,
      data: shape.listen === null ? `/ip4/${host}/tcp/${ports[3 * index + 1]}` : nextPort(shape.listen),
    });
  }
  for (const [index, member] of members.entries()) {
    const files = { files: { listen: `${host}:${ports[3 * shape.nodes + index]}` } };
    // An object gateway that other hosts can reach needs a certificate, which the operator must provide.
    const objects = shape.listen === null ? { ...files, objects: { listen: `${host}:${ports[3 * index + 2]}` } } : {};
    writeAtomically(
      nodePaths(directory, member.name).config,
      nodeToml(directory, shape, { clusterId, ...objects }, member, members),
    );
  }
  writeDirectoryFile(directory, {
    clusterId,
    nodes: shape.nodes,
    joined: [],
    store: shape.store,
    firstVolumeMade: false,
  });
  return readDirectoryFile(directory)!;
}

/** Node state without `archipelago.json` is real data, not an interrupted setup. */
function refuseForeignNodes(directory: string): void {
  if (!existsSync(directory)) return;
  const used = readdirSync(directory).find((entry) => existsSync(join(directory, entry, 'raft')));
  if (used === undefined) return;
  throw new ArchipelagoError('conflict', `${directory} has the node ${used}, but no archipelago.json`, {
    hint: 'restore that file, or use another --data directory',
  });
}

/** Refuses another user's symbolic links, which could redirect where this user, possibly root, creates files. */
function refuseForeignLinks(directory: string): void {
  for (const path of readdirSync(directory).map((entry) => join(directory, entry))) {
    const found = lstatSync(path);
    if (!found.isSymbolicLink() || found.uid === 0 || found.uid === process.getuid?.()) continue;
    throw new ArchipelagoError('conflict', `${path} is a symbolic link that belongs to another user`, {
      hint: 'recreate the link, or use another --data directory',
    });
  }
}

interface Member {
  name: string;
  peerId: string;
  control: string;
  data: string;
}

interface Shared {
  clusterId: string;
  files?: { listen: string };
  objects?: { listen: string };
}

function nodeToml(
  directory: string,
  shape: ClusterShape,
  { clusterId, ...keys }: Shared,
  self: Member,
  members: readonly Member[],
): string {
  const home = nodePaths(directory, self.name).directory;
  const stores = {
    file: {
      kind: 'file',
      directory: shape.storeDirectory ?? relative(home, storeDirectory(directory)),
      // Nodes on other hosts will join.
      ...(shape.listen !== null && { sharedDirectory: true }),
    },
    memory: { kind: 'memory' },
    rados: { ...cephTable(shape.ceph), ...diskCacheKeys(shape.diskCache, shape.store, self.name) },
  };
  const content = {
    name: self.name,
    clusterId,
    listen: self.control,
    dataListen: self.data,
    store: { ...stores[shape.store], ...keyFileKeys(shape.keyFile, shape.store) },
    ...keys,
    bootstrap: { members },
  };
  return (
    '# Written by `archipelago up`; all keys are explained in docs/reference/configuration.md.\n# Once raft/ ' +
    `exists, only the addresses in [bootstrap] are read.\n\n${stringify(content)}`
  );
}
