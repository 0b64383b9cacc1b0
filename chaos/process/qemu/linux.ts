/**
 * A guest with Debian's kernel that continuously writes and syncs files on ext4, and reports on its serial port. Its
 * disk comes from QEMU, or from the kernel's NBD client over TCP. Nothing is installed: the kernel, busybox and
 * nbd-client come from packages that `npm run setup:host` unpacks.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { AtEnd } from '../ending.ts';
import { eventually } from '../wait.ts';

export const GUEST_PACKAGES = '/usr/local/share/archipelago-guest';
/** The modules that the VM kernel does not have built in, in dependency order. */
const MODULES = [
  ...[
    'drivers/virtio/virtio_ring',
    'drivers/virtio/virtio',
    'drivers/virtio/virtio_pci_modern_dev',
    'drivers/virtio/virtio_pci_legacy_dev',
  ],
  ...[
    'drivers/virtio/virtio_pci',
    'drivers/block/virtio_blk',
    'net/core/failover',
    'drivers/net/net_failover',
    'drivers/net/virtio_net',
  ],
  ...['drivers/block/nbd', 'drivers/block/loop', 'fs/fuse/fuse', 'fs/fuse/virtiofs'],
];
const FILES = 64;
/** The device helper, which serves a volume as a block device. */
const HELPER_DIRECTORY = join(import.meta.dirname, '../../../src/integrations/host-device');

/**
 * The guest's init script. `$disk` comes from the kernel command line. Without it, the guest runs commands from its
 * serial port.
 */
const INIT = `#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin LD_LIBRARY_PATH=/lib64 PERL5LIB=/lib64
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev
for module in $(cat /modules); do insmod /$module.ko || echo "ERROR: no $module"; done
ifconfig lo up; ifconfig eth0 10.0.2.15 up 2> /dev/null
disk=$(sed -n 's/.*disk=\\([^ ]*\\).*/\\1/p' /proc/cmdline)
case $disk in
  '')
    stty -echo; dmesg -n 1; echo READY
    while read -r line; do eval "$line"; done
    poweroff -f;;
  nbd:*)
    port=\${disk#nbd:}; port=\${port%%:*}
    nbd-client -N \${disk##*:} -timeout 0 10.0.2.2 $port /dev/nbd0 || echo "ERROR: not attached"
    disk=/dev/nbd0;;
esac
mkext4 -q -F -t ext4 $disk && mount -t ext4 $disk /mnt || echo "ERROR: no file system"
dmesg -n 1; dmesg -c > /dev/null
(read line; touch /stop) < /dev/ttyS0 &
number=0
while [ ! -e /stop ]; do
  number=$((number + 1))
  echo $number | dd of=/mnt/$((number % ${FILES})) conv=fsync 2> /dev/null && echo "WRITTEN $number" || echo "ERROR: number $number"
  dmesg -c | grep -iE 'I/O error|EXT4-fs|nbd|blocked for' | sed 's/^/ERROR: /'
done
umount /mnt && mount -t ext4 $disk /mnt || echo "ERROR: not mounted again"
while [ $number -gt 0 ] && [ $((number % ${FILES})) -ne 0 ]; do
  [ "$(cat /mnt/$((number % ${FILES})))" = $number ] || echo "ERROR: number $number was lost"
  number=$((number - 1))
done
umount /mnt && echo DONE
poweroff -f
`;

export interface LinuxImage {
  readonly kernel: string;
  readonly initrd: string;
  /** The same with only busybox, which boots faster. */
  readonly bareInitrd: string;
}

/** Creates the boot files of the guests in `directory`. */
export function prepareLinux(directory: string): LinuxImage {
  const root = GUEST_PACKAGES;
  if (!existsSync(root)) throw new Error(`${root} is missing: run \`npm run setup:host\``);
  const [version] = readdirSync(join(root, 'lib/modules')) as [string];
  const kernel = join(root, 'boot', `vmlinuz-${version}`);
  const image = { kernel, initrd: join(directory, 'initrd.gz'), bareInitrd: join(directory, 'bare-initrd') };
  const files = new Map<string, Buffer | string>([
    ['init', INIT],
    ['modules', MODULES.map((name) => basename(name)).join('\n')],
    ['bin/busybox', readFileSync(join(root, 'bin/busybox'))],
  ]);
  for (const name of MODULES)
    files.set(`${basename(name)}.ko`, readFileSync(join(root, 'lib/modules', version, 'kernel', `${name}.ko`)));
  writeFileSync(image.bareInitrd, archiveOf(files));
  const libraries = `${root}/usr/lib/x86_64-linux-gnu:${root}/lib/x86_64-linux-gnu`;
  // Busybox has its own, different `mke2fs`.
  const ofHost = {
    mkext4: '/sbin/mke2fs',
    e2fsck: '/sbin/e2fsck',
    resize2fs: '/sbin/resize2fs',
    perl: '/usr/bin/perl',
  };
  const programs = { 'nbd-client': join(root, 'sbin/nbd-client'), ...ofHost };
  for (const [name, program] of Object.entries(programs)) {
    files.set(`bin/${name}`, readFileSync(program));
    const listed = execFileSync('ldd', [program], { encoding: 'utf8', env: { LD_LIBRARY_PATH: libraries } });
    for (const [library] of listed.matchAll(/\/\S+\.so\S*/g))
      files.set(`lib64/${basename(library)}`, readFileSync(library));
  }
  const modules = execFileSync('perl', ['-e', 'use strict; use warnings; print join q{ }, values %INC'], {
    encoding: 'utf8',
  }).split(' ');
  for (const module of modules) files.set(`lib64/${basename(module)}`, readFileSync(module));
  for (const name of readdirSync(HELPER_DIRECTORY))
    if (name.endsWith('.pl')) files.set(`bin/${name}`, readFileSync(join(HELPER_DIRECTORY, name)));
  writeFileSync(image.initrd, gzipSync(archiveOf(files), { level: 1 }));
  return image;
}

/** Packs a directory tree as an initramfs: cpio in the "newc" format. */
function archiveOf(files: ReadonlyMap<string, Buffer | string>): Buffer {
  const directories = ['proc', 'sys', 'dev', 'mnt', 'bin', 'lib64'];
  const parts: Buffer[] = [];
  const add = (name: string, mode: number, content: Buffer): void => {
    const fields = [parts.length + 1, mode, 0, 0, 1, 0, content.length, 0, 0, 0, 0, name.length + 1, 0];
    const header = Buffer.from(`070701${fields.map((field) => field.toString(16).padStart(8, '0')).join('')}${name}\0`);
    for (const part of [header, content]) parts.push(part, Buffer.alloc(-part.length & 3));
  };
  for (const name of directories) add(name, 0o040755, Buffer.alloc(0));
  for (const [name, content] of files) add(name, 0o100755, Buffer.from(content));
  add('TRAILER!!!', 0, Buffer.alloc(0));
  return Buffer.concat(parts);
}

/**
 * `arguments` attach the guest's disk. `disk` is its name in the guest: a device, or `nbd:PORT:EXPORT` on this machine.
 */
export interface LinuxDisk {
  readonly disk: string;
  readonly arguments: readonly string[];
}

export class LinuxGuest {
  readonly name: string;
  /** The guest's output lines, with their arrival times. */
  readonly lines: { readonly text: string; readonly atMs: number }[] = [];
  private readonly child: ChildProcess;
  private readonly closed: Promise<unknown>;

  private constructor(name: string, child: ChildProcess) {
    this.name = name;
    this.child = child;
    this.closed = once(child, 'close');
    let rest = '';
    for (const stream of [child.stdout, child.stderr])
      stream?.setEncoding('latin1').on('data', (text: string) => {
        const lines = (rest + text).split(/\r?\n/);
        rest = lines.pop() ?? '';
        for (const line of lines) this.lines.push({ text: line, atMs: performance.now() });
      });
  }

  /** Boots a guest that starts writing automatically. */
  static async boot(
    atEnd: AtEnd,
    { kernel, initrd }: LinuxImage,
    name: string,
    { disk, arguments: given }: LinuxDisk,
  ): Promise<LinuxGuest> {
    const child = spawn(
      'qemu-system-x86_64',
      [
        ...[
          '-nodefaults',
          '-no-user-config',
          '-display',
          'none',
          '-no-reboot',
          '-machine',
          'pc,accel=tcg',
          '-m',
          '192',
          '-serial',
          'stdio',
        ],
        ...[
          '-kernel',
          kernel,
          '-initrd',
          initrd,
          '-append',
          `console=ttyS0 quiet panic=-1 no_timer_check disk=${disk}`,
        ],
        ...given,
      ],
      { stdio: ['pipe', 'pipe', 'pipe'] },
    );
    const guest = new LinuxGuest(name, child);
    atEnd(async () => {
      child.kill('SIGKILL');
      await guest.closed;
    });
    await guest.progress(1);
    return guest;
  }

  /** The number of files written and synced. */
  get written(): number {
    return this.lines.filter(({ text }) => text.startsWith('WRITTEN')).length;
  }

  /** Resolves when the guest has written and synced this many more files. */
  async progress(files: number): Promise<void> {
    const until = this.written + files;
    const isThere = () => {
      if (this.child.exitCode !== null) throw new Error(`guest ${this.name} has ended: ${this.lastWords()}`);
      return this.written >= until;
    };
    await eventually(`guest ${this.name} writes ${files} files`, isThere, 180_000);
  }

  /** Makes the guest verify its files and exit. */
  async end(): Promise<void> {
    this.child.stdin?.write('stop\n');
    await this.closed;
  }

  /** Returns all problems found. */
  problems(): string[] {
    const texts = this.lines.map(({ text }) => text);
    const problems = texts.filter((text) => text.includes('ERROR'));
    if (!texts.includes('DONE')) problems.push(`it did not finish; last output: ${this.lastWords()}`);
    return problems.map((problem) => `guest ${this.name}: ${problem}`);
  }

  private lastWords(): string {
    return this.lines
      .slice(-5)
      .map(({ text }) => text)
      .join(' | ');
  }

  /** The longest interval between two files. */
  longestPauseMs(): number {
    const times = this.lines.filter(({ text }) => text.startsWith('WRITTEN')).map(({ atMs }) => atMs);
    return Math.max(0, ...times.slice(1).map((atMs, place) => atMs - (times[place] as number)));
  }
}
