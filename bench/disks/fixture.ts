/** Starts a store with Archipelago and its peers on it. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { createErasureCodedPool } from '../../chaos/ceph/cluster.ts';
import { run } from '../../chaos/process/programs.ts';
import { mountStallingDisk } from '../../chaos/process/stalling-disk.ts';
import { buildBinding, speedUpSnapshots, startBenchCeph, useSsdSettings } from '../support/ceph.ts';
import { createDirectory, type Undoing } from '../support/interruptible.ts';
import { type Archipelago, type CephStore, startArchipelago } from './archipelago.ts';
import type { Access } from './backend.ts';
import { countDevice, countOsd, type StoreCounts } from './counters.ts';
import type { CachePlace } from './disk-cache.ts';
import { Nbdkit, Qcow2 } from './file-peers.ts';
import { ExportedRbdImages, RbdImages } from './librbd.ts';
import { DISK_CACHE_BYTES, type FixtureKind, MIB, type PeerName } from './loads.ts';
import { buildOsdLatency, type OsdLatency } from './osd-latency.ts';
import { Databases } from './postgres.ts';
import { DiskSupply } from './supply.ts';

const ERASURE_CODED_POOL = 'erasure-coded';

export interface FixtureOptions {
  readonly peers: readonly PeerName[];
  /** The directory of another checkout to measure. */
  readonly against: string | null;
}

export interface Fixture {
  readonly signal: AbortSignal;
  readonly ours: Archipelago;
  readonly otherCheckout: Archipelago | null;
  /** The same as `ours` without its disk cache, if that has one. */
  readonly uncached: Archipelago | null;
  readonly peers: Partial<Record<PeerName, Access>>;
  readonly supply: DiskSupply;
  readonly databases: Databases;
  readonly withLatency: OsdLatency['during'];
  count(): Promise<StoreCounts>;
  /** Starts another cluster like `ours`. Null selects this checkout. */
  startCluster(checkout: string | null, upArguments: readonly string[]): Promise<Archipelago>;
}

interface Store extends Pick<Fixture, 'peers' | 'count'> {
  readonly ceph: CephStore | null;
  readonly latency: OsdLatency | null;
}

export async function startFixture(undoing: Undoing, kind: FixtureKind, options: FixtureOptions): Promise<Fixture> {
  const { ceph, latency, peers, count }: Store =
    kind === 'file' ? createFileStore(undoing) : await startCephStore(undoing, options, kind);
  const { against } = options;
  const startCached = async (checkout: string | null, upArguments: readonly string[] = []) => {
    await buildReadHelper(checkout ?? join(import.meta.dirname, '../..'));
    const diskCache = await createCachePlace(undoing, kind);
    return startArchipelago(undoing, checkout, ceph && { ...ceph, ...(diskCache && { diskCache }) }, upArguments);
  };
  const ours = await startCached(null);
  return {
    signal: undoing.signal,
    ours,
    uncached: ours.owner.diskCache ? await startArchipelago(undoing, null, ceph) : null,
    otherCheckout: against === null ? null : await startCached(against),
    peers: Object.fromEntries(options.peers.map((name) => [name, peers[name]])),
    supply: new DiskSupply(undoing.signal),
    databases: new Databases(undoing),
    withLatency: latency?.during ?? (() => Promise.reject(new Error(`the fixture '${kind}' cannot add latency`))),
    count,
    startCluster: startCached,
  };
}

/** A stale or missing helper would slow one side down. The first versions have none. */
async function buildReadHelper(checkout: string): Promise<void> {
  const script = join(checkout, 'scripts/build-read-helper.sh');
  if (existsSync(script)) await run('sh', [script, '--if-possible']);
}

async function createCachePlace({ atEnd }: Undoing, kind: FixtureKind): Promise<CachePlace | null> {
  if (kind === 'faulty-cache') return mountStallingDisk(atEnd, createDirectory(atEnd), 2 * DISK_CACHE_BYTES);
  return kind === 'disk-cache' ? { directory: createDirectory(atEnd) } : null;
}

function createFileStore({ atEnd }: Undoing): Store {
  const directory = createDirectory(atEnd);
  const peers = {
    nbdkit: new Nbdkit(join(directory, 'nbdkit'), atEnd),
    qcow2: new Qcow2(join(directory, 'qcow2'), atEnd),
  };
  return { ceph: null, latency: null, peers, count: async () => countDevice(directory) };
}

export async function startCephStore(undoing: Undoing, { against }: FixtureOptions, kind: FixtureKind = 'ceph') {
  const hasThreeOsds = kind === 'replicated' || kind === 'erasure-coded';
  const isUncached = kind !== 'ceph' && !hasThreeOsds;
  const dataPool = kind === 'erasure-coded' ? ERASURE_CODED_POOL : undefined;
  await buildBinding();
  if (against !== null) await buildBinding(against);
  const latency = isUncached || kind === 'replicated' ? await buildOsdLatency(createDirectory(undoing.atEnd)) : null;
  const confFile = await startBenchCeph(undoing, latency?.environment, hasThreeOsds ? 3 : 1);
  await speedUpSnapshots(confFile);
  if (hasThreeOsds) await useSsdSettings(confFile);
  if (dataPool !== undefined) await createErasureCodedPool(confFile, dataPool, { overwrites: true });
  const images = new RbdImages(confFile, undoing, dataPool);
  const peers = {
    librbd: images.access('none'),
    'librbd-writearound': images.access('writearound'),
    'librbd-writeback': images.access('writeback'),
    qsd: new ExportedRbdImages(confFile, undoing, 'none', dataPool),
    'qsd-writeback': new ExportedRbdImages(confFile, undoing, 'writeback', dataPool),
  };
  const ceph = { confFile, ...(isUncached && { cacheBytes: MIB }), ...(dataPool && { blocksPool: dataPool }) };
  return { ceph, latency, peers, count: () => countOsd(confFile) } satisfies Store;
}
