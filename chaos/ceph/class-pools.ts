/** Pools for storage classes in a local Ceph cluster. */
import { type CephCluster, ceph, createPool } from './cluster.ts';

/** Creates the replicated pools that do not exist yet. */
export async function createClassPools({ confFile }: CephCluster, ...pools: string[]): Promise<void> {
  await Promise.all(pools.map((pool) => createPool(confFile, pool)));
}

export async function deletePool({ confFile }: CephCluster, pool: string): Promise<void> {
  await ceph(confFile, 'osd', 'pool', 'rm', pool, pool, '--yes-i-really-really-mean-it');
}
