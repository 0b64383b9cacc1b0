/** Storage classes with a real daemon, on two further pools. */
import { expect, it } from 'vitest';
import { createClassPools, deletePool } from '../../../chaos/ceph/class-pools.ts';
import { CLASS_POOLS } from '../../../chaos/ceph/cluster.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { blocksIn } from '../support/classes.ts';
import { startCluster } from '../support/cluster.ts';
import { sectorsFor } from '../support/content.ts';
import { atTestEnd } from '../support/processes.ts';

const BLOCK = 64 << 10;
const SIZE = 8 * BLOCK;
const { fast, cold } = CLASS_POOLS;

requireTools(CEPH_TOOLS)('storage classes', () => {
  it('place a volume and its clone, move them under their clients, and release the emptied pool', async () => {
    const ceph = await sharedCeph();
    const [cluster] = await Promise.all([startCluster({ nodes: 1 }), createClassPools(ceph, fast, cold)]);
    const counts = () =>
      Promise.all([ceph.blocksPool, fast, cold].map(async (pool) => (await blocksIn(cluster, pool)).length));
    const attach = async (name: string) => {
      const client = await NbdClient.connect(cluster.uri(name, 'n1'));
      atTestEnd(() => client.close());
      return client;
    };
    const contentOf = async (client: NbdClient) => Buffer.from(await client.read(0, SIZE));

    await cluster.json('class', 'create', 'fast', '--pool', fast);
    await cluster.json('class', 'create', 'cold', '--pool', cold);
    const shared = await cluster.cli(['class', 'create', 'other', '--pool', ceph.mapsPool]);
    expect(shared.error?.message).toContain("holds the cluster's maps");

    await cluster.json('volume', 'create', 'image', '--size', String(SIZE), '--block-size', '64K', '--class', 'cold');
    const image = await attach('image');
    const original = Buffer.from(sectorsFor(1, 0, SIZE));
    await image.write(0, original);
    await cluster.json('volume', 'snapshot', 'image@v1');
    await cluster.json('volume', 'clone', 'image@v1', 'vm', '--class', 'fast');
    const vm = await attach('vm');
    const changed = Buffer.concat([sectorsFor(2, 0, BLOCK), original.subarray(BLOCK)]);
    await vm.write(0, changed.subarray(0, BLOCK));
    expect(await counts()).toEqual([0, 1, 8]);

    expect(await cluster.json('volume', 'move', 'vm', '--class', 'default')).toMatchObject({
      report: { movedBlocks: 1, staying: [{ class: 'cold', blocks: 7 }] },
    });
    expect((await cluster.cli(['class', 'rm', 'cold'])).error).toMatchObject({ code: 'in-use' });
    expect(await cluster.json('volume', 'move', 'image', '--class', 'fast')).toMatchObject({
      report: { movedBlocks: 8, movedBytes: SIZE, staying: [], clones: 1 },
    });
    expect(await counts()).toEqual([1, 8, 0]);
    await cluster.json('volume', 'create', 'scratch', '--size', '1M', '--class', 'cold');
    const scratch = await attach('scratch');
    await scratch.write(0, original);
    await scratch.close();
    await cluster.json('volume', 'rm', 'scratch', '--permanent');
    // It needs garbage collection in the pool.
    await cluster.json('class', 'rm', 'cold');
    await deletePool(ceph, cold);

    await image.write(0, sectorsFor(3, 0, BLOCK));
    expect(await blocksIn(cluster, fast)).toHaveLength(9);
    expect(await contentOf(vm)).toEqual(changed);
    expect(await contentOf(await attach('image@v1'))).toEqual(original);
    expect(await cluster.json('class', 'ls')).toMatchObject([
      { name: 'default', pool: ceph.blocksPool },
      { name: 'fast', volumes: 1, state: 'ready' },
    ]);
  });
});
