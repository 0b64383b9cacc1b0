/** The driver `rados` against a real Ceph. */
import { beforeAll, expect, it } from 'vitest';
import { type CephCluster, createErasureCodedPool } from '../../chaos/ceph/cluster.ts';
import { type PoolReport, RadosInspector } from '../../src/blocker/index.ts';
import { systemClock } from '../../src/node/clock.ts';
import { blockStoreContract } from '../contract/block-store.ts';
import { requireTools } from '../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from './support/ceph.ts';
import { atTestEnd, run } from './support/processes.ts';
import { newPlace, openAt } from './support/rados.ts';

requireTools(CEPH_TOOLS)('the rados store', () => {
  let ceph: CephCluster;

  beforeAll(async () => {
    ceph = await sharedCeph();
  });

  /** Two nodes of one cluster, in a namespace of their own. */
  async function open() {
    const place = newPlace(ceph);
    const [first, second] = await Promise.all([openAt(place), openAt(place)]);
    const end = async () => {
      await Promise.all([first.close(), second.close()]);
    };
    return { first, second, end };
  }

  blockStoreContract('rados', open, { guardsObjects: true, durableAtOnce: true, tellsUsage: false, randomRuns: 8 });

  it('refuses an erasure-coded pool without overwrites, before it writes to any pool', async () => {
    // With one OSD this pool serves no I/O: a check that tried a write would never end.
    await createErasureCodedPool(ceph.confFile, 'coded', { overwrites: false });
    const place = newPlace(ceph);
    for (const role of ['blocksPool', 'mapsPool']) {
      await expect(openAt({ ...place, [role]: 'coded' })).rejects.toMatchObject({
        code: 'conflict',
        hint: 'run `ceph osd pool set coded allow_ec_overwrites true`',
      });
    }
    await expect(openAt({ ...place, mustExist: true })).rejects.toThrow("there is no store in pool 'maps'");
  });

  it('inspects pools and access without a write', async () => {
    const place = newPlace(ceph);
    const inspect = async (namespace: string) => {
      const inspector = await RadosInspector.connect(
        { ...place, namespace, onBlocklisted: () => undefined },
        systemClock,
      );
      atTestEnd(() => inspector.close());
      return inspector;
    };
    await expect((await inspect('foreign')).checkAccess()).rejects.toMatchObject({ code: 'forbidden' });
    const inspector = await inspect(place.namespace);
    const replicated: Omit<PoolReport, 'name'> = {
      size: 1,
      isErasureCoded: false,
      lacksOverwrites: false,
      isFull: false,
      quotas: [],
    };
    expect(await inspector.pools()).toEqual(['maps', 'blocks'].map((name) => ({ name, ...replicated })));
    expect(await inspector.osdCount()).toBe(1);
    await expect(inspector.checkAccess()).rejects.toMatchObject({ code: 'not-found' });
    await (await openAt(place)).close();
    await inspector.checkAccess();
    for (const pool of ['maps', 'blocks'])
      expect(await run('rados', ['--conf', ceph.confFile, '-p', pool, '-N', place.namespace, 'ls'])).toBe(
        'superblock\n',
      );
  });
});
