/**
 * The layout of a data directory that `up` manages.
 *
 *   DIR/archipelago.json   the options that it was created with; written last, so it marks a complete directory
 *   DIR/cluster.json       the running cluster, for the CLI and scripts; absent while no node is running
 *   DIR/store/             the `file` store
 *   DIR/<name>/            one node: node.toml, identity.key, raft/, admin.sock, nbd.sock, node.log, node.pid,
 *                          and `removed` once it has been removed
 */
import { existsSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { z } from 'zod';
import { ArchipelagoError, pathExists, writeAtomically } from '../base/index.ts';
import type { StoreKind } from '../blocker/index.ts';

export const STORE_KINDS = ['file', 'memory', 'rados'] as const satisfies StoreKind[];
export const NODE_COUNTS = [1, 3, 5, 7];

const FORMAT_VERSION = 1;

const directorySchema = z.strictObject({
  formatVersion: z.number(),
  clusterId: z.string(),
  /** Number of nodes that the first `up` created: n1, n2 and so on. Some may have been removed since. */
  nodes: z.number(),
  store: z.enum(STORE_KINDS),
  /** Nodes in this directory that joined later. */
  joined: z.array(z.string()).default([]),
  /**
   * False until the setup of a new cluster is complete. Creating the first volume is the last step. If that volume is
   * removed, it is not created again.
   */
  firstVolumeMade: z.boolean(),
});

/** The content of `archipelago.json`. */
export type DirectoryFile = z.output<typeof directorySchema>;

/** An entry of `cluster.json`. Its fields are a stable interface. */
export interface RunningNode {
  name: string;
  peerId: string;
  pid: number;
  adminSocket: string;
  nbdSocket: string;
  httpUrl: string | null;
  listen: string;
}

export interface ClusterFile {
  nodes: RunningNode[];
}

export interface NodePaths {
  name: string;
  directory: string;
  config: string;
  identity: string;
  log: string;
  pid: string;
}

export function nodeNames(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `n${index + 1}`);
}

/**
 * Returns the directory's nodes that are still members according to local files. A removed node has a marker file, or
 * its directory has been deleted.
 */
export function presentNodes(
  directory: string,
  { nodes, joined }: Pick<DirectoryFile, 'nodes' | 'joined'>,
): NodePaths[] {
  return [...nodeNames(nodes), ...joined]
    .map((name) => nodePaths(directory, name))
    .filter((paths) => pathExists(paths.directory) && !wasRemoved(paths.directory));
}

export function nodePaths(directory: string, name: string): NodePaths {
  const home = join(directory, name);
  const inside = (file: string) => join(home, file);
  return {
    name,
    directory: home,
    config: inside('node.toml'),
    identity: inside('identity.key'),
    log: inside('node.log'),
    pid: inside('node.pid'),
  };
}

export const storeDirectory = (directory: string) => join(directory, 'store');

const directoryFile = (directory: string) => join(directory, 'archipelago.json');
const clusterFile = (directory: string) => join(directory, 'cluster.json');

const REMOVED_FILE = 'removed';

/** Returns true if the node in this directory has recorded its removal from the cluster. */
export function wasRemoved(home: string): boolean {
  return existsSync(join(home, REMOVED_FILE));
}

/** Prevents the node from starting again, even if no member is reachable. `text` is an explanation for the operator. */
export function markRemoved(home: string, text: string): void {
  writeAtomically(join(home, REMOVED_FILE), text);
}

/** Returns null if `up` never finished creating this directory. */
export function readDirectoryFile(directory: string): DirectoryFile | null {
  const path = directoryFile(directory);
  if (!pathExists(path)) return null;
  const corrupt = (why: string, cause?: unknown) =>
    new ArchipelagoError('corrupt', `${path}: ${why}`, {
      cause,
      hint: 'restore the file, or use another --data directory',
    });
  let value: unknown;
  try {
    value = JSON.parse(readFileSync(path, 'utf8'));
  } catch (error) {
    throw corrupt('not valid JSON', error);
  }
  const version = (value as { formatVersion?: unknown } | null)?.formatVersion;
  if (typeof version === 'number' && version > FORMAT_VERSION) {
    const hint = 'use the newer version of Archipelago that created it';
    throw new ArchipelagoError(
      'unsupported-version',
      `${path} has format ${version}; this program supports ${FORMAT_VERSION}`,
      { hint },
    );
  }
  const result = directorySchema.safeParse(value);
  if (!result.success) throw corrupt(z.prettifyError(result.error));
  return result.data;
}

export function writeDirectoryFile(directory: string, content: Omit<DirectoryFile, 'formatVersion'>): void {
  writeAtomically(
    directoryFile(directory),
    `${JSON.stringify({ formatVersion: FORMAT_VERSION, ...content }, null, 2)}\n`,
  );
}

export function writeClusterFile(directory: string, cluster: ClusterFile): void {
  writeAtomically(clusterFile(directory), `${JSON.stringify(cluster, null, 2)}\n`);
}

export function removeClusterFile(directory: string): void {
  rmSync(clusterFile(directory), { force: true });
}

/** Resolves symbolic links in the longest existing prefix of an absolute path. */
export function resolvedPath(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(resolvedPath(dirname(path)), basename(path));
}
