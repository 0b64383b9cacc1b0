/** Three nodes on a replicated Ceph cluster of their own. */
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parse, stringify } from 'smol-toml';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { separateClientLogs } from '../../ceph/client-logs.ts';
import { type CephCluster, startCeph, startManager, stopCeph } from '../../ceph/cluster.ts';
import { type Cluster, prepareCluster } from '../cluster.ts';
import type { AtEnd } from '../ending.ts';
import { LAUNCHER, run } from '../programs.ts';
import { STEADY_NODE } from './commands.ts';
import { DISK_CACHE_BYTES, diskCacheOf, type Month } from './context.ts';
import { prepareClock } from './faults/clocks.ts';
import { prepareProbes } from './figures/live-memory.ts';

/** Small, like the disks, so that the cache is full long before memory figures are compared. */
const CACHE_BYTES = 8 << 20;
/** As in archipelago@.service. Without it, a new leader's jobs can delay its heartbeats beyond the election timeout. */
const MAIN_THREAD_PRIORITY = ['chrt', '--reset-on-fork', '--other', '0', 'nice', '--adjustment=-10'];

export interface Site {
  readonly cluster: Cluster;
  readonly ceph: CephCluster;
}

/** The steps given to `atEnd` kill all daemons, and delete their data. */
export async function startSite(atEnd: AtEnd, launcher: string): Promise<Site> {
  const directory = mkdtempSync(join(tmpdir(), 'ceph-'));
  atEnd(() => stopCeph(directory, true));
  const ceph = await startCeph({ directory, osds: 3 });
  await startManager(ceph);
  separateClientLogs(ceph.confFile);
  const cluster = await prepareCluster(atEnd);
  await install(cluster, launcher);
  await cluster.up('--store', 'rados', '--ceph-conf', ceph.confFile);
  return { cluster, ceph };
}

/** Restarts the nodes with fronts and disk caches, as on installed hosts. */
export async function configureHosts(month: Month): Promise<void> {
  const { cluster } = month;
  const { names } = cluster;
  await Promise.all(names.map((node) => cluster.terminate(node)));
  for (const node of names) {
    const diskCache = { diskCache: diskCacheOf(month, node), diskCacheBytes: DISK_CACHE_BYTES };
    configureStore(cluster, node, { cacheBytes: CACHE_BYTES, ...diskCache });
    const prefix = await (node === STEADY_NODE ? prepareProbes(month.directory) : prepareClock(month, node));
    cluster.surroundings.set(node, [...MAIN_THREAD_PRIORITY, ...prefix]);
    await cluster.startFront(node);
    await cluster.start(node);
  }
  await cluster.ready();
}

/** Both sites must have this feature level, and an encrypted store if the month has asked for one. */
export async function expectLevel({ cluster, standby, note, violation }: Month, expected: number): Promise<void> {
  for (const [title, site] of Object.entries({ site: cluster, standby })) {
    const { level, store } = await site.admin(STEADY_NODE).request('clusterStatus');
    const state = `the ${title} has feature level ${level}, and its store is ${store.encrypted ? 'encrypted' : 'plain'}`;
    if (level === expected && Boolean(store.encrypted) === cluster.isEncrypted) note(state);
    else violation('state', state);
  }
}

/** Restarts one node at a time with this version. The fronts keep their version. */
export async function upgradeNodes(cluster: Cluster, afterEach?: () => Promise<void>): Promise<void> {
  await install(cluster, LAUNCHER);
  for (const node of cluster.names) {
    await cluster.terminate(node);
    await cluster.start(node);
    await cluster.ready();
    await afterEach?.();
  }
}

function configureStore(cluster: Cluster, node: string, settings: object): void {
  const file = nodePaths(cluster.directory, node).config;
  const config = parse(readFileSync(file, 'utf8'));
  writeFileSync(file, stringify({ ...config, store: { ...(config['store'] as object), ...settings } }));
}

async function install(cluster: Cluster, launcher: string): Promise<void> {
  await run('sh', [join(launcher, '../../scripts/build-rados.sh')]);
  cluster.launcher = launcher;
}
