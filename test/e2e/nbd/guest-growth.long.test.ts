/** Online growth with a Linux guest, with libvirt, and under load. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { prepareLinux } from '../../../chaos/process/qemu/linux.ts';
import { Machine } from '../../../chaos/process/qemu/machine.ts';
import type { GuestShell } from '../../../chaos/process/qemu/shell.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { guestDisk, resizeInQemu, VM_GUIDE } from '../support/growth.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { atTestEnd, runBeside } from '../support/processes.ts';

const MIB = 2 ** 20;
const IN_ROOT = join(import.meta.dirname, '../support/hosts/in-root');

async function grow(cluster: Cluster, machine: Machine, sizeBytes: number, via = 'n1'): Promise<void> {
  await cluster.admin(via).request('resizeVolume', { name: 'web', body: { size: sizeBytes } });
  expect(await resizeInQemu(machine, sizeBytes)).toBe(sizeBytes);
}

/** Appends numbers to a file until /stop exists, and syncs each. */
const WRITER =
  '(n=0; while [ ! -e /stop ]; do n=$((n + 1)); echo $n >> /mnt/numbers; sync /mnt/numbers; done; echo $n > /last) & true';

/** Grows the mounted file system, and writes a file that does not fit into its previous size. */
async function useNewSpace(shell: GuestShell, sizeMiB: number, fileMiB: number): Promise<void> {
  await shell.run(`until [ "$(blockdev --getsize64 /dev/vda)" = ${sizeMiB * MIB} ]; do sleep 0.1; done`);
  const file = `/mnt/${sizeMiB}`;
  await shell.run(`resize2fs /dev/vda && head -c ${fileMiB * MIB} /dev/urandom > ${file} && md5sum ${file} >> /sums`);
}

requireTools(['qemu-system-x86_64', 'guest-packages'])('a running Linux guest', () => {
  daemonTest('sees its disk grow twice, with a live migration in between, and verifies its data', async () => {
    const [cluster, directory] = [await startCluster({ nodes: 3 }), temporaryDirectory()];
    await cluster.createVolume('web', '32M');
    const linux = prepareLinux(directory);
    const source = await Machine.start(atTestEnd, directory, 'n1', await guestDisk(cluster, 'web', 'n1'), null, linux);
    let shell = source.shell();
    await shell.whenReady();
    await shell.run(`mkext4 -q -F -t ext4 /dev/vda && mount /dev/vda /mnt; ${WRITER}`);
    await grow(cluster, source, 96 * MIB, 'n3');
    await useNewSpace(shell, 96, 40);

    const stream = join(directory, 'migration');
    const disk = await guestDisk(cluster, 'web', 'n2');
    const target = await Machine.start(atTestEnd, directory, 'n2', disk, stream, linux);
    shell = target.shell();
    await source.migrateTo(target, stream);
    await source.quit();

    await grow(cluster, target, 192 * MIB, 'n3');
    await useNewSpace(shell, 192, 64);
    await shell.run('touch /stop; wait; umount /mnt && echo 3 > /proc/sys/vm/drop_caches && e2fsck -fn /dev/vda');
    expect(await shell.run('mount /dev/vda /mnt && md5sum -c /sums')).toBe('/mnt/96: OK\n/mnt/192: OK');
    await shell.run('[ "$(cat /last)" -gt 0 ] && seq "$(cat /last)" | cmp - /mnt/numbers');
    expect(await shell.run('dmesg | grep -c "I/O error" || true')).toBe('0');
  });
});

requireTools(['qemu-system-x86_64', 'qemu-io'])('QEMU', () => {
  daemonTest("follows 50 growths at another node than the volume's owner, with large writes in flight", async () => {
    const cluster = await startCluster({ nodes: 3 });
    await cluster.createVolume('web', '8M');
    const disk = await guestDisk(cluster, 'web', 'n2');
    const guest = await Machine.start(atTestEnd, temporaryDirectory(), 'guest', disk, null);
    await cluster.json('volume', 'limit', 'web', '--bandwidth', '64M');
    await cluster.migrate('web', 'n3');
    const steps = Array.from({ length: 50 }, (_, step) => step + 1);
    for (const step of steps) {
      for (const half of [0, 1]) await guest.io(`aio_write -q -P ${step} ${4 * step + 2 * half}M 2M`);
      await grow(cluster, guest, (8 + 4 * step) * MIB);
    }
    await guest.io('aio_flush');
    await qemuIo(cluster.uri('web', 'n1'), ...steps.map((step) => `read -P ${step} ${4 * step}M 4M`));
  });
});

const LIBVIRT_SETUP = `
archipelago() { node /opt/bin/archipelago.js "$@"; }
cd /tmp
archipelago up --nodes 1 --detach
archipelago volume create guest1 --size 20G
printf '%s\\n' 'user = "root"' 'group = "root"' 'namespaces = []' 'cgroup_controllers = []' 'stdio_handler = "file"' \\
  'security_driver = "none"' > /etc/libvirt/qemu.conf
libvirtd --daemon
echo "<domain type='qemu'><name>guest1</name><memory unit='MiB'>16</memory><os><type>hvm</type></os></domain>" > vm.xml
virsh define vm.xml
`;

requireTools([...HOST_TOOLS, 'host-variants'])("Debian 13's libvirt", () => {
  daemonTest('grows the disk of a running guest with the commands of the guide', async () => {
    const scratch = temporaryDirectory();
    const commands = [...blocksOf(VM_GUIDE, 'sh', 'Use libvirt'), ...blocksOf(VM_GUIDE, 'sh', 'Grow a disk')];
    const script = `${LIBVIRT_SETUP}${commands.join('')}virsh qemu-monitor-command guest1 query-block`;
    const { status, stdout, stderr } = await runBeside(IN_ROOT, ['debian-13', scratch, 'bash', '-ec', script]);
    expect(status, stdout + stderr).toBe(0);
    expect(stdout).toContain(`"image":{"virtual-size":${30 * 1024 * MIB},`);
  });
});
