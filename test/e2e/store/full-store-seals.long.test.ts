/** Sealing needs no free space. */
import { rmSync } from 'node:fs';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { sealIsolatedOwner } from '../support/isolated-owner.ts';
import { atTestEnd } from '../support/processes.ts';

requireTools(process.getuid?.() === 0 ? ['mount', 'umount'] : ['the right to mount'])('on a full store', () => {
  daemonTest('each sealing command stops an isolated owner', async () => {
    const disk = mountSmall('tmpfs', 64 << 20, atTestEnd);
    const cluster = await prepareCluster(atTestEnd);
    await cluster.up('--store-directory', `${disk}/store`);
    const foreign = `${disk}/foreign`;
    await sealIsolatedOwner(cluster, { beforeCommand: () => fillUp(foreign), beforeReads: () => rmSync(foreign) });
  });
});
