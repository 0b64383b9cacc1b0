/** A running guest does not reconnect to another volume. */
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { startIdleGuest } from '../support/idle-guest.ts';

requireTools(['qemu-system-x86_64', 'qemu-io'])('the guest of a renamed volume', () => {
  daemonTest('keeps the old name through a crash of its node, until it stops', async () => {
    const cluster = await startCluster({ nodes: 1 });
    for (const name of ['db', 'db-restored']) await cluster.createVolume(name, '8M');
    const guest = await startIdleGuest(cluster, 'db');
    const { stderr } = await cluster.cli(['volume', 'rename', 'db', 'db-old']);
    expect(stderr).toContain("warning: a client at n1 is attached by the old name 'db'");
    await cluster.kill('n1');
    await cluster.up();
    const exchange = () => cluster.admin('n1').request('renameVolume', { name: 'db-restored', body: { name: 'db' } });
    await expect(exchange()).rejects.toThrow('reserved');
    await guest.write();
    await guest.stop();
    await exchange();
  });
});
