/** Opens the store that a node.toml names. */
import { installation, type Log, type Turns } from '../base/index.ts';
import { type NodeStore, openFileStore, openMemoryStore, openRadosStore, openSmallReads } from '../blocker/index.ts';
import { systemClock } from './clock.ts';
import type { NodeConfig } from './config.ts';

/** What a process does with its store. `takeovers` is for a process whose event loop a takeover must not block. */
export interface StoreRole {
  readonly reserve: 'maintain' | 'use';
  readonly takeovers?: Turns;
  readonly servesGuests?: false;
  readonly followsRemount?: true;
  readonly usesReadHelper?: true;
  readonly isolatesStreams?: true;
  readonly allowsLinkFences?: () => boolean;
  readonly errorDescriptor?: number | undefined;
}

/** With `exists`, a missing store is not created. */
export async function openStore(
  config: NodeConfig,
  exists: boolean,
  log: Log,
  role: StoreRole = { reserve: 'use' },
): Promise<NodeStore> {
  const { store, clusterId } = config;
  if (store.kind === 'file') {
    const onRemounted = () => {
      log.error({ directory: store.directory }, 'stopping: the store has a new mount, which the next process opens');
      process.exit(1);
    };
    const place = { ...store, clusterId, mustExist: exists, identity: config.storeIdentity, onRemounted };
    const options = { ...place, clock: systemClock, log, usesLogThread: store.sharedDirectory, ...role };
    if (!role.usesReadHelper || store.sharedDirectory) return openFileStore(options);
    return openFileStore({ ...options, smallReads: openSmallReads(installation().directory, systemClock, log) });
  }
  if (store.kind === 'memory') return openMemoryStore();
  const onBlocklisted = () => {
    log.error(
      {},
      'stopping: Ceph has put this client on its blocklist (`ceph osd blocklist ls`); ' +
        'the next process connects as a new client',
    );
    process.exit(1);
  };
  return openRadosStore({
    ...radosLocation(store, clusterId),
    cacheBytes: store.cacheBytes,
    mustExist: exists,
    isolatesStreams: role.isolatesStreams === true,
    onBlocklisted,
    clock: systemClock,
    log,
  });
}

export function radosLocation(store: Extract<NodeConfig['store'], { kind: 'rados' }>, clusterId: string) {
  const { cephConf, client, mapsPool, blocksPool, namespace = clusterId } = store;
  return { confFile: cephConf, user: client.replace(/^client\./, ''), mapsPool, blocksPool, namespace, clusterId };
}
