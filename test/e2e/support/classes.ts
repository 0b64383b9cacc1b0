/** Observes the pools of storage classes from outside. */
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import type { Cluster } from './cluster.ts';
import { run } from './processes.ts';

/** Returns the sorted names of the cluster's block objects in a pool. */
export async function blocksIn(cluster: Cluster, pool: string): Promise<string[]> {
  const { store, clusterId } = loadConfig(nodePaths(cluster.directory, 'n1').config);
  if (store.kind !== 'rados') throw new Error('the cluster is not on a test Ceph');
  const names = await run('rados', ['--conf', store.cephConf, '-p', pool, '-N', store.namespace ?? clusterId, 'ls']);
  return names
    .split('\n')
    .filter((name) => name.startsWith('block.'))
    .sort();
}
