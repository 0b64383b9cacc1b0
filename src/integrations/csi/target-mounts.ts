/** Bind mounts at pods' target paths. Kubernetes chooses the path, and the driver creates and removes it. */
import { mkdir, rm, rmdir, writeFile } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { status } from '@grpc/grpc-js';
import { isSystemError } from '../../base/index.ts';
import { mountPointIdentity } from '../host-device/mount-table.ts';
import { mount, mountAt, mounts, realPath, unmount } from '../host-device/mounts.ts';
import { StatusError } from './errors.ts';

export interface Publication {
  /** A directory, or a device. */
  readonly source: string;
  readonly kind: 'directory' | 'device';
  readonly path: string;
  readonly readOnly: boolean;
  /** No other pod may use the volume at the same time. */
  readonly exclusive: boolean;
}

export async function publish({ source, kind, path, readOnly, exclusive }: Publication): Promise<void> {
  const inherited = kind === 'directory' ? ((await mountAt(source))?.options ?? []) : [];
  const existing = await mountAt(path);
  if (existing !== null) {
    const isReadOnly = existing.options.includes('ro');
    if (isReadOnly !== (readOnly || inherited.includes('ro')))
      throw new StatusError(
        status.ALREADY_EXISTS,
        `the volume is already published at ${path}, ${isReadOnly ? 'read-only' : 'for writing'}`,
      );
    if (kind === 'directory' || basename(existing.root) === basename(source)) return;
    // The volume has a new device. The node of its previous one leads to whichever device has that number now.
    await unmount(path);
  }
  await mkdir(kind === 'directory' ? path : dirname(path), { recursive: true, mode: 0o750 });
  // A device node is bind-mounted onto a regular file.
  if (kind === 'device') await writeFile(path, '', { flag: 'a', mode: 0o660 });
  // A read-only bind is a remount, which drops the flags that it does not name, such as `nosuid`.
  await mount(source, path, readOnly ? ['bind', ...inherited.filter((option) => option !== 'rw'), 'ro'] : ['bind']);
  const other = exclusive ? await findOtherMount(path, source) : null;
  if (other === null) return;
  await unpublish(path);
  throw new StatusError(
    status.FAILED_PRECONDITION,
    `the volume is limited to one pod, and is already published at ${other}`,
  );
}

export async function unpublish(path: string): Promise<void> {
  await unmount(path);
  // Remove only an empty directory: the driver never created files in it.
  await rmdir(path).catch((error: NodeJS.ErrnoException) => {
    if (isSystemError(error, 'ENOTDIR')) return rm(path);
    if (!isSystemError(error, 'ENOENT')) throw error;
    return undefined;
  });
}

/** Returns another mount of the same directory or device, ignoring `source` and propagated copies of either. */
export async function findOtherMount(path: string, source = path): Promise<string | null> {
  const [here, from, all] = [await realPath(path), await realPath(source), await mounts()];
  const own = all.findLast((each) => each.path === here);
  const known = [here, from].map((each) => mountPointIdentity(all, each));
  const same = all.filter((each) => each.device === own?.device && each.root === own.root);
  return same.find((each) => !known.includes(mountPointIdentity(all, each.path)))?.path ?? null;
}
