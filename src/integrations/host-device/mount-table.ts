/** Questions about a mount table that need no I/O. */
import { dirname, join, relative } from 'node:path';
import type { Mount } from './mounts.ts';

/** The mount that contains a path without symlinks. */
export function mountContaining(table: readonly Mount[], path: string): Mount | undefined {
  return (
    table.findLast((mount) => mount.path === path) ??
    (path === dirname(path) ? undefined : mountContaining(table, dirname(path)))
  );
}

/**
 * Identifies the directory entry that a mount covers. Propagation shows one mount at several paths, which all have the
 * same identity.
 */
export function mountPointIdentity(table: readonly Mount[], path: string): string {
  const parent = mountContaining(table, dirname(path));
  return parent === undefined ? path : `${parent.device} ${join(parent.root, relative(parent.path, path))}`;
}
