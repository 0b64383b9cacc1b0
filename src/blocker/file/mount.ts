/**
 * Names a mount of a file system, as long as the host runs: what was written and not synced is in the page cache only
 * until the file system is unmounted. It is the inode number of the file system's folder in sysfs, which each mount of
 * the device makes anew. The containers of a host see the same number, whatever mount of their own they see the store
 * through.
 *
 * Empty where there is no such folder: on Btrfs, on network file systems, on those without a disk, and where sysfs is
 * not mounted.
 */
import { readdirSync, readlinkSync, statSync } from 'node:fs';
import { basename } from 'node:path';

const FILE_SYSTEMS = '/sys/fs';

export function mountOf(path: string): string {
  const { dev } = statSync(path);
  const device = `${(dev >>> 8) & 0xfff}:${(dev & 0xff) | ((dev >>> 12) & 0xfff00)}`;
  try {
    const name = basename(readlinkSync(`/sys/dev/block/${device}`));
    for (const kind of readdirSync(FILE_SYSTEMS)) {
      const found = statSync(`${FILE_SYSTEMS}/${kind}/${name}`, { throwIfNoEntry: false });
      if (found !== undefined) return `${name} ${found.ino}`;
    }
  } catch {
    // No device of its own, or no sysfs.
  }
  return '';
}
