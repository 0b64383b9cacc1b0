/**
 * A descriptor on the file system of a `file` store, which each data process inherits. It is older than the writes of a
 * crashed data process, so its successor receives their write-back errors through it (ADR 20).
 */
import { close, constants, fstatSync, open } from 'node:fs';
import { access } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { isSystemError } from '../../base/index.ts';

export class StoreDescriptor {
  fd: number | null = null;

  /**
   * Keeps the current descriptor if it is on the file system of `directory`, or if the store is missing there. It then
   * keeps the page cache of a detached file system, with its unflushed writes, until that is mounted again.
   */
  async open(directory: string | undefined): Promise<void> {
    if (this.fd !== null && directory !== undefined && !(await hasStore(directory))) return;
    const fd = directory === undefined ? null : await openNearest(directory);
    if (fd !== null && this.fd !== null && isSameDevice(fd, this.fd)) return closeQuietly(fd);
    this.close();
    this.fd = fd;
  }

  /** The file system cannot be unmounted before this. */
  close(): void {
    if (this.fd !== null) closeQuietly(this.fd);
    this.fd = null;
  }
}

async function hasStore(directory: string): Promise<boolean> {
  const [lookup] = await Promise.allSettled([access(join(directory, 'superblock'))]);
  return lookup.status === 'fulfilled';
}

function isSameDevice(one: number, other: number): boolean {
  try {
    return fstatSync(one).dev === fstatSync(other).dev;
  } catch {
    // The old descriptor belongs to a dead mount.
    return false;
  }
}

/** The first data process of a cluster creates the directory, on the file system of its nearest ancestor. */
async function openNearest(directory: string): Promise<number | null> {
  try {
    return await promisify(open)(directory, constants.O_RDONLY | constants.O_DIRECTORY);
  } catch (error) {
    const isMissing = isSystemError(error, 'ENOENT') && dirname(directory) !== directory;
    // The data process reports why it cannot open the store.
    return isMissing ? openNearest(dirname(directory)) : null;
  }
}

function closeQuietly(fd: number): void {
  close(fd, () => {
    // Nothing was written through it.
  });
}
