/** Pure queries on a mount table. */
import { dirname, join, relative } from 'node:path';
import type { Mount } from './mounts.ts';

/** Returns the mount that contains a path. The path must be free of symlinks. */
export function mountContaining(table: readonly Mount[], path: string): Mount | undefined {
  return (
    table.findLast((mount) => mount.path === path) ??
    (path === dirname(path) ? undefined : mountContaining(table, dirname(path)))
  );
}

/** Identifies a file by its file system and its path within that, which are the same through every bind mount. */
export function fileIdentity(table: readonly Mount[], path: string): string {
  const mount = mountContaining(table, path);
  return mount === undefined ? path : `${mount.device} ${join(mount.root, relative(mount.path, path))}`;
}

/**
 * Identifies the directory entry that a mount covers. Propagation shows one mount at several paths, which all have the
 * same identity.
 */
export function mountPointIdentity(table: readonly Mount[], path: string): string {
  const parent = mountContaining(table, dirname(path));
  return parent === undefined ? path : `${parent.device} ${join(parent.root, relative(parent.path, path))}`;
}

/** Whether the table has no other mount of this block device. Propagated copies of a mount end with it. */
export function isLastMountOfDevice(table: readonly Mount[], { source, device, path }: Mount): boolean {
  const identity = mountPointIdentity(table, path);
  return (
    source.startsWith('/dev/') &&
    table.every((other) => other.device !== device || mountPointIdentity(table, other.path) === identity)
  );
}
