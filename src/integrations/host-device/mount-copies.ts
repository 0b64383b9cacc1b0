/**
 * A new mount namespace, such as a container's, gets a copy of every mount. An unmount does not reach a private copy,
 * which keeps the device busy for as long as the namespace exists.
 */
import { randomUUID } from 'node:crypto';
import { readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isSystemError } from '../../base/index.ts';
import { mountAt, realPath } from './mounts.ts';
import { tryRun } from './programs.ts';
import { hasFilesInUse, hasOtherMounts, isBusy, mountsOf } from './users.ts';

/**
 * Removes the copies of a device's mount at `path`, which this namespace has unmounted, unless a process uses files in
 * them or another mount would go with them. Mounts that other namespaces have made elsewhere, such as a container's
 * volumes, stay. Resolves to whether the device is free.
 */
export async function removeMountCopies(device: string, path: string): Promise<boolean> {
  if (!(await isBusy(device))) return true;
  if ((await mountAt(path)) !== null || (await mountsOf(device)).length > 0) return false;
  const real = await realPath(path);
  if ((await hasFilesInUse(device)) || (await hasOtherMounts(device, real))) return false;
  await replaceDirectory(real);
  return !(await isBusy(device));
}

/** The kernel unmounts a replaced directory in all namespaces. `cp` also keeps ACLs and extended attributes. */
async function replaceDirectory(path: string): Promise<void> {
  const copy = join(dirname(path), `.archipelago-${randomUUID()}`);
  try {
    if ((await readdir(path)).length > 0) return;
    const { status } = await tryRun('cp', '--archive', '--attributes-only', '--one-file-system', path, copy);
    if (status === 0) await rename(copy, path);
  } catch (error) {
    // The directory cannot be replaced. The detach reports a device that stays busy.
    if (!isSystemError(error, 'ENOENT', 'EEXIST', 'ENOTEMPTY', 'ENOTDIR', 'EBUSY', 'EPERM', 'EROFS')) throw error;
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
}
