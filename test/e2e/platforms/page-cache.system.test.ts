/** QEMU with `cache=writeback` on a mapped volume. page-cache.long.test.ts has the variants, and the `nbd` driver. */
import { it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { crashAndMigrate } from '../support/page-cache/scenarios.ts';
import { atTestEnd } from '../support/processes.ts';

requireTools(['root', 'perl', 'losetup', 'qemu-system-x86_64'])("the host's page cache", () => {
  it('loses no flushed write and is never stale through a crash, a failover and two migrations', async () => {
    await crashAndMigrate({ atEnd: atTestEnd, cluster: await startCluster(), driver: 'fuse' });
  });
});
