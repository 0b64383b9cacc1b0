/**
 * Identifies a mount of a file system within one boot. Unsynced data stays in the page cache only until the file system
 * is unmounted. The id is the inode number of the file system's directory in sysfs, which is recreated each time the
 * device is mounted. All containers of a host see the same number, whichever bind mount they use.
 *
 * The id is empty if there is no such directory: on Btrfs, on network and diskless file systems, and if sysfs is not
 * mounted.
 */
import { readdirSync, readlinkSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { isSystemError } from '../../../base/index.ts';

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
  } catch (error) {
    // The file system has no block device, or sysfs is absent or hidden. Any other failure would look like a remount,
    // after which a takeover distrusts the unsynced writes in the page cache.
    if (!isSystemError(error, 'ENOENT', 'ENOTDIR', 'EINVAL', 'EACCES', 'EPERM')) throw error;
  }
  return '';
}
