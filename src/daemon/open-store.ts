/** Opens the store that a node.toml names. */
import { totalmem } from 'node:os';
import { installation, type Log, type Pin, type Turns } from '../base/index.ts';
import {
  CacheDirectory,
  DiskCache,
  findReadHelper,
  type NodeStore,
  openFileStore,
  openMemoryStore,
  openRadosStore,
  openSmallTransfers,
  RadosInspector,
  type StoreKeys,
  type StoreSlot,
  unlockFileStore,
} from '../blocker/index.ts';
import { systemClock } from './clock.ts';
import type { NodeConfig } from './config.ts';
import { readStoreKey } from './store-key.ts';

/** The index of the disk cache then takes less than a quarter of the host's memory. */
const MAX_CACHE_PER_MEMORY = 32;

/** The errors of an opening that no repetition can fix. */
export const PERMANENT_STORE_ERRORS: readonly string[] = ['unsupported-version', 'corrupt', 'conflict', 'not-found'];

type RadosConfig = Extract<NodeConfig['store'], { kind: 'rados' }>;

/** What a process does with its store. `takeovers` is for a process whose event loop a takeover must not block. */
export interface StoreRole {
  readonly reserve: 'maintain' | 'use';
  readonly takeovers?: Turns;
  readonly servesGuests?: false;
  readonly followsRemount?: true;
  /** Also makes the process use the read helper. */
  readonly neverBlocks?: true;
  readonly isolatesStreams?: true;
  /** Makes the process use the disk cache, which keeps its digests in this directory. */
  readonly diskCacheHome?: Pin;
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
  const key = await readStoreKey(store);
  if (store.kind === 'file') {
    const onRemounted = () => {
      log.error({ directory: store.directory }, 'stopping: the store has a new mount, which the next process opens');
      process.exit(1);
    };
    const place = { ...store, clusterId, key, mustExist: exists, identity: config.storeIdentity, onRemounted };
    const options = { ...place, clock: systemClock, log, usesLogThread: store.sharedDirectory, ...role };
    if (!role.neverBlocks || store.sharedDirectory) return openFileStore(options);
    return openFileStore({ ...options, ...openSmallTransfers(installation().directory, log) });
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
    diskCache: role.diskCacheHome && createDiskCache(store, role.diskCacheHome, log),
    key,
    mustExist: exists,
    isolatesStreams: role.isolatesStreams === true,
    onBlocklisted,
    clock: systemClock,
    log,
  });
}

/**
 * Rejects as `openStore` would for a missing, wrong or needless key, and writes nothing. Returns the key slots, which a
 * plain store lacks.
 */
export function checkStoreKey(store: NodeConfig['store'], clusterId: string): Promise<StoreSlot[]> {
  return withStoreKeys(store, clusterId, (keys) => keys?.list() ?? []);
}

/** Unlocks the store without opening it. A plain store has no keys. */
export async function withStoreKeys<Result>(
  store: NodeConfig['store'],
  clusterId: string,
  use: (keys: StoreKeys | undefined) => Result | Promise<Result>,
): Promise<Result> {
  if (store.kind === 'memory') return use(undefined);
  const key = await readStoreKey(store);
  if (store.kind === 'file') return use(await unlockFileStore(store.directory, clusterId, key));
  return inspectCeph(store, clusterId, async (ceph) => use(await ceph.unlock(key)));
}

/** Returns the store's pools with optimized erasure coding. */
export async function findOptimizedPools(store: NodeConfig['store'], clusterId: string): Promise<string[]> {
  return store.kind === 'rados' ? inspectCeph(store, clusterId, (ceph) => ceph.optimizedPools()) : [];
}

async function inspectCeph<Result>(
  store: RadosConfig,
  clusterId: string,
  use: (ceph: RadosInspector) => Promise<Result>,
): Promise<Result> {
  const connection = { ...radosLocation(store, clusterId), onBlocklisted: () => undefined };
  const ceph = await RadosInspector.connect(connection, systemClock);
  try {
    return await use(ceph);
  } finally {
    await ceph.close();
  }
}

function createDiskCache(store: RadosConfig, home: Pin, log: Log): DiskCache | undefined {
  const { diskCache, diskCacheBytes } = store;
  if (diskCache === undefined || diskCacheBytes === undefined) return undefined;
  const sizeBytes = Math.min(diskCacheBytes, totalmem() * MAX_CACHE_PER_MEMORY);
  if (sizeBytes < diskCacheBytes) log.warn({ sizeBytes }, "the host's memory limits the size of the disk cache");
  const disk = new CacheDirectory(diskCache, home, findReadHelper(installation().directory, log), log);
  return new DiskCache({ disk, sizeBytes, clock: systemClock, log });
}

export function radosLocation(store: RadosConfig, clusterId: string) {
  const { cephConf, client, mapsPool, blocksPool, namespace = clusterId } = store;
  return { confFile: cephConf, user: client.replace(/^client\./, ''), mapsPool, blocksPool, namespace, clusterId };
}
