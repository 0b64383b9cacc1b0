/** Each kind of pool that the installed Ceph has, as both pools of a store. `ceph-20` runs this file again. */
import { execSync } from 'node:child_process';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  type CephCluster,
  ceph,
  createErasureCodedPool,
  createPool,
  startManager,
} from '../../../chaos/ceph/cluster.ts';
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { encrypted } from '../../contract/store-support.ts';
import { SEED } from '../../support/seed.ts';
import { findProgram, requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { newCluster } from '../support/cluster.ts';
import { SubPageGuest } from '../support/sub-page-guest.ts';
import { replays } from '../support/write-log.ts';

const LOAD_MS = 60_000 * Number(process.env['ARCHIPELAGO_TEST_MINUTES'] ?? 0.5);
const TIMEOUT = { timeout: LOAD_MS + 10 * 60_000 };

const release = findProgram('ceph-osd') && /version (\d+)/.exec(String(execSync('ceph-osd --version')))![1];
const hasOptimizations = Number(release) >= 20;
const POOLS = ['replicated', 'erasure-coded', ...(hasOptimizations ? ['optimized'] : [])];

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('pools', () => {
  let cephCluster: CephCluster;
  const placeIn = (pool: string) => newPlace({ ...cephCluster, user: 'admin', mapsPool: pool, blocksPool: pool });
  const optimize = (pool: string) =>
    ceph(cephCluster.confFile, 'osd', 'pool', 'set', pool, 'allow_ec_optimizations', 'true');

  beforeAll(async () => {
    cephCluster = await sharedCeph({ osds: 3 });
    await createPool(cephCluster.confFile, 'replicated');
    for (const pool of POOLS.slice(1)) await createErasureCodedPool(cephCluster.confFile, pool, { overwrites: true });
    if (hasOptimizations) await optimize('optimized');
    await startManager(cephCluster);
  });

  /** Starts a plain and an encrypted cluster in the pool, each with a guest. */
  async function startGuests(pool: string) {
    const start = async (isEncrypted: boolean) => {
      const { confFile, namespace } = placeIn(pool);
      const cluster = Object.assign(await newCluster(), { isEncrypted });
      const pools = ['--ceph-maps-pool', pool, '--ceph-blocks-pool', pool, '--ceph-namespace', namespace];
      await cluster.up('--nodes', '1', '--store', 'rados', '--ceph-conf', confFile, ...pools);
      expect(Boolean((await cluster.status()).store.encrypted)).toBe(isEncrypted);
      return { cluster, guest: await SubPageGuest.create(cluster, SEED + Number(isEncrypted)) };
    };
    const sites = [await start(false), await start(true)];
    return {
      counts: () => sites.map(({ cluster, guest }) => ({ ...guest.counts, replayedFrames: replays(cluster) })),
      run: (durationMs: number) => Promise.all(sites.map(({ guest }) => guest.run(durationMs))),
      /** It must follow a run before the write logs become idle. */
      kill: () => Promise.all(sites.map(({ cluster }) => cluster.killAll())),
      /** The restart also empties the caches. */
      async restartAndVerify() {
        for (const { cluster, guest } of sites) {
          await cluster.killAll();
          await cluster.up();
          await guest.verify();
        }
      },
    };
  }

  /** In an erasure-coded pool, reads then depend on the parity. */
  async function withoutOsd(osd: number, body: () => Promise<void>): Promise<void> {
    process.kill((await sharedCeph()).osdPids[osd]!, 'SIGKILL');
    await ceph(cephCluster.confFile, 'osd', 'down', String(osd));
    try {
      await body();
    } finally {
      await sharedCeph();
    }
  }

  describe.each(POOLS)('a pool that is %s', (pool) => {
    async function open() {
      const place = placeIn(pool);
      const [first, second] = [await openAt(place), await openAt(place)];
      return { first, second, end: async () => void (await Promise.all([first.close(), second.close()])) };
    }
    const promises = { guardsObjects: true, durableAtOnce: true, tellsUsage: false, randomRuns: 20 };
    blockStoreContract('plain', open, promises);
    blockStoreContract('encrypted', () => open().then(encrypted), promises);

    it('keeps sub-page writes, zeroes, trims and snapshots through restarts', TIMEOUT, async ({ annotate }) => {
      const guests = await startGuests(pool);
      await guests.run(LOAD_MS / 2);
      await guests.kill();
      await guests.restartAndVerify();
      await guests.run(LOAD_MS / 2);
      await guests.kill();
      await withoutOsd(1, guests.restartAndVerify);
      await guests.restartAndVerify();
      for (const { replayedFrames } of guests.counts()) expect(replayedFrames, 'the log is in use').not.toEqual([]);
      await annotate(`plain and encrypted: ${JSON.stringify(guests.counts())}`);
    });
  });

  if (hasOptimizations) {
    it('keeps them in a pool that is optimized while they run', TIMEOUT, async () => {
      await createErasureCodedPool(cephCluster.confFile, 'late', { overwrites: true });
      const guests = await startGuests('late');
      await guests.run(15_000);
      await Promise.all([guests.run(30_000), optimize('late')]);
      await guests.kill();
      await guests.restartAndVerify();
      await withoutOsd(2, guests.restartAndVerify);
    });
  }
});
