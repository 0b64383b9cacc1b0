/** Follows the guide to storage classes, with an erasure-coded pool. */
import { expect, it } from 'vitest';
import { CLASS_POOLS, ceph } from '../../../chaos/ceph/cluster.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { blocksIn } from '../support/classes.ts';
import { startCluster } from '../support/cluster.ts';
import { follow, startReader } from '../support/reader.ts';

requireTools([...CEPH_TOOLS, 'ceph-mgr', 'qemu-img'])('the guide to storage classes', () => {
  it('leads to an empty pool, and keeps the data of a clone', async () => {
    const { confFile } = await sharedCeph({ osds: 3 });
    await ceph(confFile, 'osd', 'erasure-code-profile', 'set', 'small', 'k=2', 'm=1', 'crush-failure-domain=osd');
    const cluster = await startCluster({ nodes: 1 });
    const reader = startReader(cluster);
    await reader.type(`export CEPH_CONF=${confFile}
      head -c 9M /dev/urandom > debian.raw
      qemu-img convert -O qcow2 debian.raw debian.qcow2`);
    const emptyTheClass = `archipelago class rm cold # fails
      archipelago volume move db --class default
      archipelago volume move archive --class default
      archipelago volume rm debian@v1 debian --permanent
      archipelago class rm cold # fails
      archipelago volume move db --class default --inherited`;

    await follow(reader, 'docs/guides/classes.md', {
      replace: { 'blocks-ec erasure': `${CLASS_POOLS.cold} 8 8 erasure small`, 'blocks-ec': CLASS_POOLS.cold },
      before: { 'class rm': () => reader.type(emptyTheClass) },
    });
    expect(await blocksIn(cluster, CLASS_POOLS.cold)).toEqual([]);
    await reader.type('archipelago volume export db db.raw; cmp db.raw debian.raw');
  });
});
