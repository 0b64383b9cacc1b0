/** Observes the write logs of real daemons on Ceph from outside, and keeps them in use. */
import { readFileSync, writeFileSync } from 'node:fs';
import { parse, stringify } from 'smol-toml';
import { crashesOf } from '../../../chaos/process/node-logs.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import type { NbdClient } from '../../../src/nbd/client.ts';
import type { Cluster } from './cluster.ts';
import { run } from './processes.ts';
import { eventually, sleep } from './wait.ts';

export const PAGE = 4096;
/** The log takes overwrites only if several are outstanding. */
const DEPTH = 4;
const TRICKLE_MS = 50;

/** Runs `rados` in the cluster's namespace of a pool. */
export function radosIn(cluster: Cluster, pool: 'mapsPool' | 'blocksPool', ...command: string[]): Promise<string> {
  const { store, clusterId } = loadConfig(nodePaths(cluster.directory, 'n1').config);
  if (store.kind !== 'rados' || store.cephConf === undefined) throw new Error('the cluster is not on a test Ceph');
  return run('rados', ['--conf', store.cephConf, '-p', store[pool], '-N', store.namespace ?? clusterId, ...command]);
}

export async function objectsIn(cluster: Cluster, pool: 'mapsPool' | 'blocksPool'): Promise<string[]> {
  return (await radosIn(cluster, pool, 'ls')).split('\n').filter(Boolean).sort();
}

export async function slotNames(cluster: Cluster): Promise<string[]> {
  return (await objectsIn(cluster, 'mapsPool')).filter((name) => name.startsWith('writes.'));
}

/** Returns the total size of all slots. A drained log keeps one empty frame, of one page. */
export async function slotBytes(cluster: Cluster): Promise<number> {
  let bytes = 0;
  for (const name of await slotNames(cluster))
    bytes += Number(/size (\d+)/.exec(await radosIn(cluster, 'mapsPool', 'stat', name))![1]);
  return bytes;
}

/** Returns the number of frames of each replay that has found data, in no particular order. */
export function replays(cluster: Cluster): number[] {
  return crashesOf(cluster, /replayed writes/).map((line) => Number(/frames\W+(\d+)/.exec(line)![1]));
}

/**
 * Writes zeros to the last pages of a volume until the returned function is called. The log thus never becomes
 * idle, and keeps what other writes add. It resolves when the log takes these writes.
 */
export async function keepLogging(cluster: Cluster, client: NbdClient): Promise<() => Promise<void>> {
  const before = await slotBytes(cluster);
  // A longer write of zeros can become a zeroing, which is never logged.
  const zeros = new Uint8Array(512);
  let isStopped = false;
  const writing = (async () => {
    while (!isStopped) {
      const offsets = Array.from({ length: DEPTH }, (_, page) => client.sizeBytes - 2 * (page + 1) * PAGE);
      await Promise.all(offsets.map((offset) => client.write(offset, zeros)));
      await sleep(TRICKLE_MS);
    }
  })();
  await Promise.race([
    writing,
    eventually('writes are logged', async () => (await slotBytes(cluster)) > before + PAGE),
  ]);
  return () => {
    isStopped = true;
    return writing;
  };
}

/** Restarts the cluster with these tables in each node.toml. */
export async function restartWith(cluster: Cluster, tables: object): Promise<void> {
  await cluster.down();
  for (const node of cluster.names) {
    const { config } = nodePaths(cluster.directory, node);
    writeFileSync(config, stringify({ ...parse(readFileSync(config, 'utf8')), ...tables }));
  }
  await cluster.up();
}
