/** The space of the files that a guest deletes returns to the store. */
import { expect, it } from 'vitest';
import { prepareLinux } from '../../../chaos/process/qemu/linux.ts';
import { GuestShell } from '../../../chaos/process/qemu/shell.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { atTestEnd } from '../support/processes.ts';
import { startMeasuredCluster } from '../support/store-bytes.ts';

const FILE_MIB = 64;
/** The guest is emulated. */
const TIMEOUT_MS = 20 * 60_000;
const STORE = process.env['ARCHIPELAGO_TEST_STORE'] === 'rados' ? 'rados' : 'file';

requireTools(['qemu-system-x86_64', 'mke2fs'])('a Linux guest with the definition of `volume uri`', () => {
  it('frees 90 % of its deleted files with fstrim, and keeps the others', { timeout: TIMEOUT_MS }, async () => {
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
    // The ends of a file are next to the trimmed ranges.
    const checksum = await guest.run('cat /part /part | md5sum');

    async function expectFreed(...files: string[]) {
      const before = await collect();
      await guest.run(`rm ${files.join(' ')} && sync && fstrim /mnt`);
      const percent = (100 * (before - (await collect()))) / (files.length * FILE_MIB * 1024 ** 2);
      console.log(`${STORE}: ${percent.toFixed(1)} % of the files ${files.join(' and ')} are free again`);
      expect(percent).toBeGreaterThanOrEqual(90);
    }
    await expectFreed('a', 'c');
    await guest.run('echo 3 > /proc/sys/vm/drop_caches');
    const readEnds = `for at in 0 ${FILE_MIB - 1}; do dd if=$file bs=1M skip=$at count=1 2> /dev/null; done`;
    for (const file of ['b', 'd']) expect(await guest.run(`file=${file}; ${readEnds} | md5sum`)).toBe(checksum);
    await expectFreed('b', 'd');
  });
});
