/** Stores on the Ceph cluster of this run, without daemons. */
import { randomUUID } from 'node:crypto';
import { silentLog } from '../../src/base/index.ts';
import { type NodeStore, openRadosStore, type RadosStoreOptions } from '../../src/blocker/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { type CephCluster, NAMESPACE_PREFIX } from './cluster.ts';

/** The location of a store, as plain data that can be passed to another process. */
export type Place = Omit<RadosStoreOptions, 'clock' | 'log' | 'onBlocklisted'>;

/** Returns a location in an unused namespace. */
export function newPlace({ confFile, user, mapsPool, blocksPool }: CephCluster): Place {
  const id = randomUUID();
  return {
    user,
    confFile,
    mapsPool,
    blocksPool,
    namespace: NAMESPACE_PREFIX + id,
    clusterId: id,
    mustExist: false,
    cacheBytes: 1 << 20,
    isolatesStreams: true,
  };
}

export function openAt(place: Place, onBlocklisted: () => void = () => undefined): Promise<NodeStore> {
  return openRadosStore({ ...place, onBlocklisted, clock: systemClock, log: silentLog });
}
