/** A cluster with three storage classes, each on a pool that the test may fill, stall or delete. */
import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { parse, stringify } from 'smol-toml';
import { deletePool } from '../../../chaos/ceph/class-pools.ts';
import {
  type CephCluster,
  ceph,
  createErasureCodedPool,
  createPool,
  startManager,
} from '../../../chaos/ceph/cluster.ts';
import type { VolumeMoveView } from '../../../src/api/classes.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { sharedCeph } from './ceph.ts';
import { blocksIn } from './classes.ts';
import { type Cluster, newCluster } from './cluster.ts';
import { atTestEnd, run } from './processes.ts';
import { eventually } from './wait.ts';

export const BLOCK = 64 << 10;
/** `cold` is erasure-coded, and optimized if Ceph can do that. The others are replicated. */
const CLASSES = ['default', 'fast', 'cold'] as const;
export type ClassName = (typeof CLASSES)[number];

export async function startClassCeph(): Promise<CephCluster> {
  const cephCluster = await sharedCeph({ osds: 3 });
  await startManager(cephCluster);
  return cephCluster;
}

export class ClassSite {
  readonly ceph: CephCluster;
  readonly cluster: Cluster;
  readonly pools: Readonly<Record<ClassName, string>>;

  private constructor(cephCluster: CephCluster, cluster: Cluster, pools: ClassSite['pools']) {
    this.ceph = cephCluster;
    this.cluster = cluster;
    this.pools = pools;
  }

  static async start(cephCluster: CephCluster, nodes: number, isEncrypted: boolean): Promise<ClassSite> {
    const { confFile } = cephCluster;
    const id = randomUUID().slice(0, 8);
    const pools = { default: `default-${id}`, fast: `fast-${id}`, cold: `cold-${id}` };
    atTestEnd(() => Promise.all(Object.values(pools).map((pool) => deletePool(cephCluster, pool))));
    const site = new ClassSite(cephCluster, Object.assign(await newCluster(), { isEncrypted }), pools);
    const { cluster } = site;
    await Promise.all([
      createPool(confFile, pools.default),
      createPool(confFile, pools.fast),
      createErasureCodedPool(confFile, pools.cold, { overwrites: true }),
    ]);
    const release = Number(/version (\d+)/.exec(await run('ceph-osd', ['--version']))![1]);
    if (release >= 20) await site.osdPool('set', pools.cold, 'allow_ec_optimizations', 'true');
    const store = ['--store', 'rados', '--ceph-conf', confFile, '--ceph-blocks-pool', pools.default];
    await cluster.up('--nodes', String(nodes), ...store);
    if (Boolean((await cluster.status()).store.encrypted) !== isEncrypted) throw new Error('wrong encryption');
    for (const name of ['fast', 'cold'] as const)
      await site.admin.request('createClass', { body: { name, pool: pools[name] } });
    return site;
  }

  get admin() {
    return this.cluster.admin('n1');
  }

  uri(volume: string): string {
    return this.cluster.uri(volume, 'n1');
  }

  osdPool(...command: string[]): Promise<string> {
    return ceph(this.ceph.confFile, 'osd', 'pool', ...command);
  }

  /** Adds settings to the tables of each node.toml. They apply from a node's next start. */
  configure(tables: Readonly<Record<string, object>>): void {
    for (const node of this.cluster.names) {
      const { config } = nodePaths(this.cluster.directory, node);
      const before = parse(readFileSync(config, 'utf8'));
      const merged = Object.entries(tables).map(([name, table]) => [name, { ...(before[name] as object), ...table }]);
      writeFileSync(config, stringify({ ...before, ...Object.fromEntries(merged) }));
    }
  }

  async createVolume(name: string, size: number, className: ClassName): Promise<void> {
    await this.admin.request('createVolume', { body: { name, size, blockSize: BLOCK, class: className } });
  }

  async beginMove(name: string, className: ClassName, bytesPerSecond = 0): Promise<void> {
    await this.admin.request('moveVolume', { name, body: { class: className, bytesPerSecond } });
  }

  /** Waits until the move of a volume meets a condition. */
  waitForMove(name: string, what: string, isMet: (move: VolumeMoveView) => boolean): Promise<VolumeMoveView> {
    const probe = async () => {
      // The cluster may lack a leader, and the timeout reports a lasting error.
      const move = await this.admin.request('moveStatus', { name, query: { waitMs: 200 } }).catch(() => null);
      return move !== null && isMet(move) && move;
    };
    return eventually(`the move of ${name} ${what}`, probe, 240_000);
  }

  finishMove(name: string): Promise<VolumeMoveView> {
    return this.waitForMove(name, 'is done', ({ state }) => state === 'done');
  }

  async move(name: string, className: ClassName): Promise<VolumeMoveView> {
    await this.beginMove(name, className);
    return this.finishMove(name);
  }

  /** Returns the number of block objects in each class, and the names that several have. */
  async countBlocks() {
    const lists = await Promise.all(CLASSES.map((name) => blocksIn(this.cluster, this.pools[name])));
    const names = lists.flat().sort();
    const duplicates = names.filter((name, at) => name === names[at - 1]);
    return { default: lists[0]!.length, fast: lists[1]!.length, cold: lists[2]!.length, duplicates };
  }

  /** Returns the sum of a metric's series at n1. */
  async readMetric(name: string): Promise<number> {
    const request = { socketPath: this.cluster.node('n1').adminSocket, path: '/metrics' };
    const metrics = await new Promise<string>((resolve, reject) => {
      get(request, (response) => resolve(text(response))).on('error', reject);
    });
    const series = Array.from(metrics.matchAll(new RegExp(`^archipelago_${name}(?:\\{.*\\})? (\\S+)$`, 'gm')));
    if (series.length === 0) throw new Error(`n1 has no metric ${name}`);
    return series.reduce((sum, [, value]) => sum + Number(value), 0);
  }
}
