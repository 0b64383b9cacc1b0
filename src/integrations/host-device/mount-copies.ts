/**
 * A new mount namespace, such as a container's, gets a copy of every mount. An unmount does not reach a private copy,
 * which keeps the device busy for as long as the namespace exists.
 */
import { chmod, chown, lstat, mkdir, rmdir } from 'node:fs/promises';
import { isSystemError } from '../../base/index.ts';
import { mountAt, realPath } from './mounts.ts';
import { hasFilesInUse, isBusy, mountsOf } from './users.ts';

/**
 * Removes the copies of a device's mount at `path`, which this namespace has unmounted, unless a process has files open
 * in them. Mounts that other namespaces have made elsewhere, such as a container's volumes, stay. Resolves to whether
 * the device is free.
 */
export async function removeMountCopies(device: string, path: string): Promise<boolean> {
  if (!(await isBusy(device))) return true;
  if ((await mountAt(path)) !== null || (await mountsOf(device)).length > 0) return false;
  if (await hasFilesInUse(device)) return false;
  await replaceDirectory(await realPath(path));
  return !(await isBusy(device));
}

/** The kernel unmounts a removed directory in all namespaces. */
async function replaceDirectory(path: string): Promise<void> {
  try {
    const { mode, uid, gid } = await lstat(path);
    await rmdir(path);
    await mkdir(path, { mode: 0o700 });
    await chown(path, uid, gid);
    await chmod(path, mode);
  } catch (error) {
    // The directory cannot be removed, or another unmap is replacing it. The detach reports a device that stays busy.
    if (!isSystemError(error, 'ENOENT', 'EEXIST', 'ENOTEMPTY', 'ENOTDIR', 'EBUSY', 'EPERM', 'EROFS')) throw error;
  }
}
