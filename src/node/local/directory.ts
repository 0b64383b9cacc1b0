/** Makes the files of a new cluster: identities, ports, a random cluster id, and a node.toml for each node. */
import { randomBytes } from 'node:crypto';
import { existsSync, lstatSync, mkdirSync, readdirSync } from 'node:fs';
import { join, relative } from 'node:path';
import { stringify } from 'smol-toml';
import { ArchipelagoError } from '../../base/index.ts';
import type { CephOptions } from '../../gateway/cli/cluster.ts';
import type { NodeConfig } from '../config.ts';
import { checkedAddress, nextPort } from './addresses.ts';
import {
  type DirectoryFile,
  nodeNames,
  nodePaths,
  readDirectoryFile,
  type StoreKind,
  storeDirectory,
  writeAtomically,
  writeDirectoryFile,
} from './layout.ts';
import { freePorts, ownLoopback } from './ports.ts';

export interface ClusterShape {
  nodes: number;
  store: StoreKind;
  /** Only for the store `rados`. What is null is left to the defaults of `node.toml`. */
  ceph: CephOptions;
  /** Where nodes of other hosts reach the only node; null for a cluster of this host. */
  listen: string | null;
  /** Only for the store `file`; null: in the directory itself. */
  storeDirectory: string | null;
}

/** What the command line says; null where it says nothing. */
export interface WantedShape {
  nodes: number | null;
  store: StoreKind | null;
  ceph: CephOptions;
  listen: string | null;
  storeDirectory: string | null;
}

const DEFAULT_NODES = 3;
const DEFAULT_STORE = 'file';

/** What the options of Ceph are called on the command line and in `node.toml`. */
const CEPH_KEYS = {
  conf: { option: '--ceph-conf', key: 'cephConf' },
  user: { option: '--ceph-user', key: 'client' },
  mapsPool: { option: '--ceph-maps-pool', key: 'mapsPool' },
  blocksPool: { option: '--ceph-blocks-pool', key: 'blocksPool' },
  namespace: { option: '--ceph-namespace', key: 'namespace' },
} as const satisfies Record<keyof CephOptions, { option: string; key: string }>;

/** Makes the key of a node where there is none; resolves to its PeerId. */
export type MakeIdentity = (path: string) => Promise<string>;

/** Sets the directory up where that has not been done, and refuses one that was made for something else. */
export async function prepareDirectory(
  directory: string,
  wanted: WantedShape,
  makeIdentity: MakeIdentity,
): Promise<DirectoryFile> {
  const existing = readDirectoryFile(directory);
  if (existing === null) return createDirectory(directory, newShape(wanted), makeIdentity);
  if (wanted.nodes !== null && wanted.nodes !== existing.nodes)
    throw differs(directory, '--nodes', existing.nodes, wanted.nodes);
  if (wanted.store !== null && wanted.store !== existing.store)
    throw differs(directory, '--store', existing.store, wanted.store);
  return existing;
}

function differs(directory: string, option: string, has: unknown, asked: unknown): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', `${directory} has ${option} ${has}, not ${asked}`, {
    hint: `leave ${option} out, or use another --data directory`,
  });
}

function cephOptions(ceph: CephOptions) {
  return (Object.keys(CEPH_KEYS) as (keyof CephOptions)[]).flatMap((name) =>
    ceph[name] === null ? [] : [{ ...CEPH_KEYS[name], asked: ceph[name] }],
  );
}

/** The `[store]` table of node.toml. */
export function cephTable(ceph: CephOptions): object {
  return { kind: 'rados', ...Object.fromEntries(cephOptions(ceph).map(({ key, asked }) => [key, asked])) };
}

/** Refuses places other than those that the directory was made with, which its first node has. */
export function refuseOtherPlaces(
  directory: string,
  { listen, storeDirectory }: WantedShape,
  config: NodeConfig,
): void {
  if (listen !== null && checkedAddress(listen, '--listen') !== config.listen)
    throw differs(directory, '--listen', config.listen, listen);
  if (storeDirectory === null) return;
  if (config.store.kind !== 'file') throw notForStore('--store-directory', config.store.kind);
  if (storeDirectory !== config.store.directory)
    throw differs(directory, '--store-directory', config.store.directory, storeDirectory);
}

/** Refuses options of Ceph other than those that the directory was made with, which is what one of its nodes has. */
export function refuseOtherCeph(directory: string, ceph: CephOptions, store: NodeConfig['store']): void {
  for (const { option, key, asked } of cephOptions(ceph)) {
    if (store.kind !== 'rados') throw notForStore(option, store.kind);
    const has = store[key] ?? 'left out';
    if (asked !== has) throw differs(directory, option, has, asked);
  }
}

export function notForStore(option: string, store: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', `the store ${store} has no ${option}`, {
    hint: 'add --store rados, or leave it out',
  });
}

function newShape(wanted: WantedShape): ClusterShape {
  const store = wanted.store ?? DEFAULT_STORE;
  const nodes = wanted.nodes ?? (store === 'memory' ? 1 : DEFAULT_NODES);
  if (store === 'memory' && nodes !== 1)
    throw new ArchipelagoError('invalid-argument', 'the store memory takes one node only', { hint: 'add --nodes 1' });
  if (store === 'rados' && wanted.ceph.conf === null)
    throw new ArchipelagoError('invalid-argument', 'the store rados needs --ceph-conf FILE');
  if (store !== 'rados') for (const { option } of cephOptions(wanted.ceph)) throw notForStore(option, store);
  const { ceph, listen, storeDirectory } = wanted;
  if (listen !== null && nodes !== 1) {
    const hint = 'add --nodes 1; the nodes of other hosts join it';
    throw new ArchipelagoError('invalid-argument', '--listen is for a cluster that begins with one node', { hint });
  }
  if (storeDirectory !== null && store !== 'file') throw notForStore('--store-directory', store);
  return { nodes, store, ceph, listen: listen === null ? null : checkedAddress(listen, '--listen'), storeDirectory };
}

/**
 * A set-up that was interrupted is done again; nothing ran from it, because daemons start only after `archipelago.json`
 * was written.
 */
async function createDirectory(
  directory: string,
  shape: ClusterShape,
  makeIdentity: MakeIdentity,
): Promise<DirectoryFile> {
  const names = nodeNames(shape.nodes);
  refuseForeignNodes(directory);
  refuseForeignLinks(directory);
  if (shape.store === 'file') mkdirSync(shape.storeDirectory ?? storeDirectory(directory), { recursive: true });
  const host = ownLoopback();
  const ports = await freePorts(3 * shape.nodes, host);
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
    // Beyond this host files need a certificate, which is somebody's to give.
    const objects = shape.listen === null ? { objects: { listen: `${host}:${ports[3 * index + 2]}` } } : {};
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

/** State of nodes without `archipelago.json` is somebody's data, not an interrupted set-up. */
function refuseForeignNodes(directory: string): void {
  if (!existsSync(directory)) return;
  const used = readdirSync(directory).find((entry) => existsSync(join(directory, entry, 'raft')));
  if (used === undefined) return;
  throw new ArchipelagoError('conflict', `${directory} has the node ${used}, but no archipelago.json`, {
    hint: 'restore that file, or use another --data directory',
  });
}

/** Whoever has prepared the directory must not choose where else this user, who may be root, makes files. */
function refuseForeignLinks(directory: string): void {
  for (const path of readdirSync(directory).map((entry) => join(directory, entry))) {
    const found = lstatSync(path);
    if (!found.isSymbolicLink() || found.uid === 0 || found.uid === process.getuid?.()) continue;
    throw new ArchipelagoError('conflict', `${path} is a link that another user has made`, {
      hint: 'make it anew, or use another --data directory',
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
      // Nodes of other hosts are to come.
      ...(shape.listen !== null && { sharedDirectory: true }),
    },
    memory: { kind: 'memory' },
    rados: cephTable(shape.ceph),
  };
  const content = {
    name: self.name,
    clusterId,
    listen: self.control,
    dataListen: self.data,
    store: stores[shape.store],
    ...keys,
    bootstrap: { members },
  };
  return `# Written by \`archipelago up\`; all keys are explained in docs/reference/configuration.md.\n# Of [bootstrap] only addresses are read once raft/ is there.\n\n${stringify(content)}`;
}
