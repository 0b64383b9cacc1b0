/**
 * A Debian host as in hosts.ts, but on a kernel of its own: Debian's User-mode Linux. It has the `nbd` module and a
 * working udev, and a power cut loses its page cache. It has no network.
 */
import { join } from 'node:path';
import { type AtEnd, Ending } from '../../../chaos/process/ending.ts';
import { bootUml, type UmlGuest } from '../../../chaos/process/uml/guest.ts';
import { quoted } from '../../../src/terminal/text.ts';
import { SCRIPTS } from './host.ts';
import { run } from './processes.ts';

const MEMORY_GIB = 3;
const ENTER = 'nsenter --all --target=$(</run/systemd.pid) env -i HOME=/root PATH=/usr/sbin:/usr/bin';

/** The guest's first process runs the test's scripts, so systemd starts in a PID namespace. */
const bootScript = (root: string, directory: string) => `
  blkid /dev/ubda || mkfs.ext4 -q -E lazy_journal_init=1 /dev/ubda
  mount -o noinit_itable /dev/ubda /mnt; cd /mnt; mkdir -p base changes work root srv
  mount -t hostfs -o ro,${root} none base
  mount -t overlay -o lowerdir=base,upperdir=changes,workdir=work host root
  cd root
  mount --bind ../srv srv
  mount -t hostfs -o ro,${directory} none media
  mkdir -p usr/lib/modules; mount --bind /usr/lib/modules usr/lib/modules
  cp /usr/bin/kmod usr/bin; ln -sf ../bin/kmod usr/sbin/modprobe
  [ -s etc/machine-id ] || tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
  # The scripts arrive on the first terminal.
  for unit in getty.target getty@.service ssh.service ceph-crash.service; do ln -sf /dev/null etc/systemd/system/$unit; done
  unshare --mount --pid --fork sh -ec '
    mount -t proc proc proc; pivot_root . mnt; umount --lazy /mnt; exec env -i /sbin/init' >/dev/console 2>&1 &
  until pgrep --parent $! --exact systemd >/run/systemd.pid; do kill -0 $!; sleep 1; done
  until ${ENTER} systemctl is-active --quiet multi-user.target; do kill -0 $!; sleep 2; done`;

export class KernelHost {
  private readonly directory: string;
  private readonly power = new Ending();
  private guest: UmlGuest | null = null;

  /** `directory` gets the host's disk, and is its read-only `/media`. */
  constructor(atEnd: AtEnd, directory: string) {
    this.directory = directory;
    atEnd(() => this.cutPower());
  }

  async boot(): Promise<void> {
    const root = (await run(join(SCRIPTS, 'debian'), ['root'])).trim();
    this.guest = await bootUml(this.power.add, MEMORY_GIB, join(this.directory, 'disk'));
    await this.guest.run(bootScript(root, this.directory));
  }

  /** Runs a script that must succeed, as a login session would. Resolves to its trimmed output. */
  async run(script: string): Promise<string> {
    const session = `systemd-run --quiet --scope --collect bash -eo pipefail -c ${quoted(script)}`;
    return (await this.guest!.run(`${ENTER} ${session}`)).trim();
  }

  /** A clean shutdown. Resolves to the `nbd` devices that systemd has left connected. */
  async shutDown(): Promise<string[]> {
    const left = await this.guest!.run(`
      kill -s RTMIN+4 $(</run/systemd.pid)
      while kill -0 $(</run/systemd.pid); do sleep 1; done
      compgen -G '/sys/block/nbd*/pid' || true`);
    await this.cutPower();
    return left.match(/nbd\d+/g) ?? [];
  }

  cutPower(): Promise<void> {
    return this.power.run();
  }
}
