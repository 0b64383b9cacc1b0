/** Linux is started twice on one ext4 disk. The first guest must continue, and lose no file that it has synced. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { prepareLinux } from '../../../chaos/process/qemu/linux.ts';
import { GuestShell } from '../../../chaos/process/qemu/shell.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { diskOn, nbdNode } from '../support/one-writer/disks.ts';
import { atTestEnd, run } from '../support/processes.ts';

/** The seconds between two files of the first guest, in each round. With null it is idle, and writes nothing. */
const PAUSES = [0.2, null, 5, 0.2, null];
const TIMEOUT_MS = 20 * 60_000;

/** Defines a shell function that creates a file and its directory, and records the name once both are durable. */
const SAVE = 'save() { mkdir /mnt/$1 && echo $1 | dd of=/mnt/$1/file conv=fsync 2>/dev/null && echo $1 >>/synced; }';
/** Like a distribution, the second guest mounts its root file system read-only first. */
const SECOND_START = 'mount -t ext4 -o ro /dev/vda /mnt && ls /mnt && mount -o remount,rw /mnt && save second';

requireTools(['qemu-system-x86_64', 'qemu-img', 'guest-packages', 'e2fsck', 'debugfs'])('Linux at n1', () => {
  it.for(['n1', 'n2'])('survives five second starts at %s', { timeout: TIMEOUT_MS }, async (node, { annotate }) => {
    const cluster = await startCluster({ nodes: node === 'n1' ? 1 : 3 });
    const directory = temporaryDirectory();
    const copy = join(directory, 'copy');
    await run('mke2fs', ['-q', '-t', 'ext4', '-E', 'lazy_itable_init=0,lazy_journal_init=0', copy, '128M']);
    await cluster.json('volume', 'import', copy, 'disk');
    const image = prepareLinux(directory);
    const boot = async (at: string) => {
      const disk = [...diskOn(nbdNode(cluster, 'disk', at)).options, '-device', 'virtio-blk-pci,drive=disk'];
      const guest = await GuestShell.boot(atTestEnd, { ...image, initrd: image.bareInitrd }, disk);
      await guest.run(SAVE);
      return guest;
    };
    const first = await boot('n1');
    await first.run('mount -t ext4 /dev/vda /mnt');

    for (const [round, pause] of PAUSES.entries()) {
      await first.run(`rm -f /stop; save before${round} && sync`);
      const step = `n=$((n + 1)); save round${round}_$n || touch /failed; sleep ${pause}`;
      if (pause !== null) await first.run(`(n=0; until [ -e /stop ]; do ${step}; done) & true`);
      const second = await boot(node);
      await expect(second.run(SECOND_START)).rejects.toThrow('ended with');
      expect(await second.run('dmesg')).toContain('I/O error');
      await first.run(`touch /stop; wait; [ ! -e /failed ] && save after${round}`);
      await second.run('(sleep 1; poweroff -f) & true');
    }

    expect(await first.run('umount /mnt && dmesg')).not.toMatch(/I\/O error|EXT4-fs error/);
    const synced = (await first.run('cat /synced')).split('\n');
    await run('qemu-img', ['convert', '-f', 'raw', cluster.uri('disk', 'n1'), copy]);
    await run('e2fsck', ['-fn', copy]);
    const contents = await run('sh', ['-c', 'printf "cat /%s/file\\n" "$@" | debugfs -f - "$0"', copy, ...synced]);
    expect(contents.split('\n').filter((line) => /^\w+$/.test(line))).toEqual(synced);
    await annotate(`the disk has all ${synced.length} synced files`);
  });
});
