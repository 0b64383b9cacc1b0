/** Opens the store that a node.toml names. */
import type { Log, Turns } from '../base/index.ts';
import { checkFileStore, type NodeStore, openFileStore, openMemoryStore, openRadosStore } from '../blocker/index.ts';
import { systemClock } from './clock.ts';
import type { NodeConfig } from './config.ts';

/** With `exists`, a missing store is not created. `takeovers` is for a process that takes over volumes. */
export async function openStore(config: NodeConfig, exists: boolean, log: Log, takeovers?: Turns): Promise<NodeStore> {
  const { store, clusterId } = config;
  if (store.kind === 'file' && exists) await checkFileStore(store.directory, clusterId);
  if (store.kind === 'file') {
    const role =
      takeovers === undefined ? ({ reserve: 'use' } as const) : ({ reserve: 'maintain', takeovers } as const);
    return openFileStore({ ...store, clusterId, clock: systemClock, log, ...role });
  }
  if (store.kind === 'memory') return openMemoryStore();
  const onBlocklisted = () => {
    log.error(
      {},
      'stopping: Ceph has put this client on its blocklist (`ceph osd blocklist ls`); ' +
        'the next data process connects as a new client',
    );
    process.exit(1);
  };
  return openRadosStore({
    ...radosLocation(store, clusterId),
    cacheBytes: store.cacheBytes,
    mustExist: exists,
    onBlocklisted,
    clock: systemClock,
    log,
  });
}

export function radosLocation(store: Extract<NodeConfig['store'], { kind: 'rados' }>, clusterId: string) {
  const { cephConf, client, mapsPool, blocksPool, namespace = clusterId } = store;
  return { confFile: cephConf, user: client.replace(/^client\./, ''), mapsPool, blocksPool, namespace, clusterId };
}
