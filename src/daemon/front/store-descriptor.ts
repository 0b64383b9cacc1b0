/**
 * A descriptor on the file system of a `file` store, which each data process inherits. It is older than the writes of a
 * crashed data process, so its successor receives their write-back errors through it (ADR 20).
 */
import { close, constants, fstatSync, open } from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { isSystemError } from '../../base/index.ts';

export class StoreDescriptor {
  fd: number | null = null;

  /** Keeps the current descriptor if it is on the file system of `directory`. */
  async open(directory: string | undefined): Promise<void> {
    const fd = directory === undefined ? null : await openNearest(directory);
    if (fd !== null && this.fd !== null && fstatSync(fd).dev === fstatSync(this.fd).dev) return closeQuietly(fd);
    this.close();
    this.fd = fd;
  }

  /** The file system cannot be unmounted before this. */
  close(): void {
    if (this.fd !== null) closeQuietly(this.fd);
    this.fd = null;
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
