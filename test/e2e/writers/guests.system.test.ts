import { expect } from 'vitest';
import { Machine } from '../../../chaos/process/qemu/machine.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { createGuestDisk, diskOn, expectIntact, nbdNode } from '../support/one-writer/disks.ts';
import { MigratingGuest } from '../support/one-writer/migrating-guest.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

requireTools(['qemu-system-x86_64', 'qemu-img'])('a volume with one writer', () => {
  daemonTest('refuses a guest that is started twice, but not the target of a live migration', async () => {
    const cluster = await startCluster();
    await createGuestDisk(cluster, 'disk');
    const diskAt = (node: string) => diskOn(nbdNode(cluster, 'disk', node));
    const guest = await MigratingGuest.boot(diskAt('n1'));
    for (const node of ['n2', 'n1']) {
      const second = await Machine.start(atTestEnd, temporaryDirectory(), 'second', diskAt('n2'), null);
      await eventually('the second guest reports its first write', () => second.lines > 0);
      expect(second.serial.map(({ text }) => text).join('')).toMatch(/^E[0-9A-F]{8}\n$/);
      await guest.progress();
      await second.quit();
      await guest.migrate(diskAt(node));
    }
    await guest.end();
    await expectIntact(cluster, 'disk', guest.reports());
  });
});
