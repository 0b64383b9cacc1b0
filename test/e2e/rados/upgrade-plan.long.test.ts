/** The plan of `cluster upgrade` on Ceph. */
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { pipeline } from '../support/clients.ts';
import { newCluster, upArguments } from '../support/cluster.ts';

requireTools(CEPH_TOOLS)('cluster upgrade', () => {
  it('states the cost of the write log until the upgrade is finished', async () => {
    const cluster = await newCluster();
    await cluster.up('--keep-level', ...(await upArguments({ nodes: 1, store: 'rados' })));
    expect(await cluster.json('cluster', 'upgrade')).toMatchObject({
      writeLog: { pool: 'maps', maxBytesPerNode: 2 ** 30 },
    });
    const { stdout } = await pipeline(cluster, 'archipelago cluster upgrade');
    expect(stdout).not.toContain('[ec-optimizations]');
    expect(stdout).toMatch(/pool 'maps'.*up to 1G per node.*`volume.writeLogBytes = 0`/s);
    await cluster.json('cluster', 'upgrade', '--finish');
    expect(await cluster.json('cluster', 'upgrade')).not.toHaveProperty('writeLog');
  });
});
