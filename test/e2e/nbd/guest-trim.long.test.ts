/** The space of the files that a guest deletes returns to the store. */
import { expect } from 'vitest';
import { prepareLinux } from '../../../chaos/process/qemu/linux.ts';
import { GuestShell } from '../../../chaos/process/qemu/shell.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { startMeasuredCluster } from '../support/store-bytes.ts';

const FILE_MIB = 64;
const STORE = process.env['ARCHIPELAGO_TEST_STORE'] === 'rados' ? 'rados' : 'file';

requireTools(['qemu-system-x86_64', 'mke2fs'])('a Linux guest with the definition of `volume uri`', () => {
  daemonTest('frees 90 % of its deleted files with fstrim, and keeps the others', async () => {
    const { cluster, storeBytes } = await startMeasuredCluster(STORE);
    await cluster.createVolume('template', '64M');
    await cluster.json('volume', 'snapshot', 'template', 'template@v1');
    await cluster.json('volume', 'clone', 'template@v1', 'guest1', '--size', '2G');
    const { uri: disk } = await cluster.json<{ uri: string }>('volume', 'uri', 'guest1', '--format', 'qemu');
    const options = ['-blockdev', disk, '-device', `virtio-blk-pci,drive=${JSON.parse(disk)['node-name']}`];
    const guest = await GuestShell.boot(atTestEnd, prepareLinux(temporaryDirectory()), options);
    const collect = () => cluster.json('gc', 'run').then(storeBytes);
    await guest.run('mkext4 -q -t ext4 /dev/vda && mount -t ext4 /dev/vda /mnt && cd /mnt');
    await guest.run('dd if=/dev/urandom of=/part bs=1M count=1');
    const content = `cat $(yes /part | head -n ${FILE_MIB})`;
    for (const file of ['a', 'b', 'c', 'd']) await guest.run(`${content} > ${file} && sync`);
    const checksum = await guest.run(`${content} | md5sum`);

    async function expectFreed(...files: string[]) {
      const before = await collect();
      await guest.run(`rm ${files.join(' ')} && sync && fstrim /mnt`);
      const percent = (100 * (before - (await collect()))) / (files.length * FILE_MIB * 1024 ** 2);
      console.log(`${STORE}: ${percent.toFixed(1)} % of the files ${files.join(' and ')} are free again`);
      expect(percent).toBeGreaterThanOrEqual(90);
    }
    await expectFreed('a', 'c');
    await guest.run('echo 3 > /proc/sys/vm/drop_caches');
    for (const file of ['b', 'd']) expect(await guest.run(`md5sum < ${file}`)).toBe(checksum);
    await expectFreed('b', 'd');
  });
});
