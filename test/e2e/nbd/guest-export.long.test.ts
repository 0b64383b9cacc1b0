/** QEMU on the export for guests. */
import { expect } from 'vitest';
import { Machine } from '../../../chaos/process/qemu/machine.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { guestDisk, resizeInQemu } from '../support/growth.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 2 ** 20;

requireTools(['qemu-system-x86_64', 'qemu-io'])('an idle guest', () => {
  daemonTest('protects its volume through a growth, sees the new size, and loses the disk with its open', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const admin = cluster.admin('n1');
    const name = 'web';
    await cluster.createVolume(name, '8M');
    const open = (sticky: boolean) => admin.request('openVolume', { name, body: { shared: false, sticky } });
    const boundUri = async () => (await admin.request('volumeUri', { name, query: { bound: true } })).uri;
    await open(false);
    await expect(boundUri()).rejects.toThrow('has no sticky open');
    await open(true);
    const firstUri = await boundUri();
    const disk = await guestDisk(cluster, name, 'n1', '--bound');
    const guest = await Machine.start(atTestEnd, temporaryDirectory(), 'guest', disk, null);
    await guest.execute('stop');

    await admin.request('resizeVolume', { name, body: { size: 16 * MIB } });
    expect((await cluster.info(name)).clients).toBe(1);
    expect(await resizeInQemu(guest, 16 * MIB)).toBe(16 * MIB);
    await guest.io('write -P 7 15M 1M');
    await qemuIo(firstUri, 'read -P 7 15M 1M');

    await admin.request('closeVolume', { name, query: {} });
    await eventually('the guest is disconnected', async () => (await cluster.info(name)).clients === 0);
    await open(true);
    await expect(qemuIo(firstUri, 'read 0 512')).rejects.toThrow('has closed volume');
    await qemuIo(await boundUri(), 'read -P 7 15M 1M');

    const { stderr } = await cluster.cli(['volume', 'uri', name, '--guest']);
    expect(stderr).toContain('warning: a client that does not reconnect');
  });
});
