/**
 * Checks of kernel modules and tools. A node serves NBD and objects without any of them, so each missing one is a note.
 */
import { accessSync, constants, existsSync, readFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { Finding } from '../../api/host/doctor.ts';
import { note } from './findings.ts';

const MAPPING = '`volume map`, the CSI driver and the Ganeti provider need';

/** Tools, grouped by Debian package. */
const TOOLS = [
  { package: 'perl-base', programs: ['perl'], reason: `${MAPPING} it.` },
  { package: 'mount', programs: ['mount', 'umount', 'losetup'], reason: `${MAPPING} it.` },
  { package: 'util-linux', programs: ['blkid', 'blockdev', 'fsck', 'fsfreeze'], reason: 'Mounting a volume needs it.' },
  {
    package: 'e2fsprogs',
    programs: ['mkfs.ext4', 'resize2fs'],
    reason: 'Volumes cannot be formatted or grown as ext4 without it.',
  },
  {
    package: 'xfsprogs',
    programs: ['mkfs.xfs', 'xfs_growfs'],
    reason: 'Volumes cannot be formatted or grown as XFS without it.',
  },
  {
    package: 'qemu-utils',
    programs: ['qemu-img', 'qemu-nbd'],
    reason: 'Import and export of qcow2, VMDK, VHD and RBD images need it.',
  },
  { package: 'xz-utils', programs: ['xz'], reason: 'Images in the format xz need it.' },
  { package: 'zstd', programs: ['zstd'], reason: 'Images in the format zstd need it.' },
  { package: 'bzip2', programs: ['bzip2'], reason: 'Images in the format bzip2 need it.' },
] as const;

export function checkTools(path: string): Finding[] {
  // Root runs these programs, and the PATH of other users lacks the sbin directories.
  const directories = [...path.split(delimiter), ...(process.getuid?.() === 0 ? [] : ['/usr/sbin', '/sbin'])];
  return TOOLS.flatMap(({ package: name, programs, reason }) => {
    const missing = programs.filter(
      (program) => !directories.some((directory) => isExecutable(join(directory, program))),
    );
    if (missing.length === 0) return [];
    return note(
      'tools',
      `The package ${name} is missing: found no ${missing.join(', ')} in PATH.`,
      reason,
      `If you need it, run \`apt-get install ${name}\`.`,
    );
  });
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    // Missing or not executable.
    return false;
  }
}

/** `root` is the directory that contains sys, dev, proc and lib/modules. */
export function checkModules(root: string): Finding[] {
  const release = readFileSync(join(root, 'proc/sys/kernel/osrelease'), 'utf8').trim();
  const [major = 0, minor = 0] = release.split('.').map((part) => Number.parseInt(part, 10));
  const index = join(root, 'lib/modules', release, 'modules.dep');
  // `volume map` loads the module itself.
  const hasNbd =
    existsSync(join(root, 'sys/module/nbd')) || (existsSync(index) && readFileSync(index, 'utf8').includes('/nbd.ko'));
  const isRecent = major * 1000 + minor >= 5014;
  if (hasNbd && isRecent) return [];
  const nbd = hasNbd ? `The kernel module nbd of Linux ${release} is too old` : 'The kernel module nbd is missing';
  const remedy = 'To map volumes on this host with the driver `nbd`, use Linux 5.14 or later and run `modprobe nbd`.';
  const missing = Object.entries({ fuse: 'dev/fuse', loop: 'dev/loop-control' }).flatMap(([name, device]) =>
    existsSync(join(root, device)) ? [] : name,
  );
  if (missing.length === 0)
    return [
      note(
        'modules',
        `${nbd}.`,
        '`volume map` uses the slower driver `fuse` instead. QEMU needs no kernel module.',
        remedy,
      ),
    ];
  const finding = `${nbd}, and the driver \`fuse\` lacks the module ${missing.join(' and ')}.`;
  return [
    note(
      'modules',
      finding,
      `${MAPPING} one of the two drivers. QEMU needs no kernel module.`,
      `${remedy} For \`fuse\`, run \`modprobe -a ${missing.join(' ')}\`.`,
    ),
  ];
}
