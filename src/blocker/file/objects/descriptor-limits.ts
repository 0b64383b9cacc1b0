/** Decides how many objects a process keeps open, and whether it may close unsynced ones (ADR 20). */
import { readFileSync } from 'node:fs';
import { release } from 'node:os';

/** Half of the open-file limit is for NBD clients. The remainder is for journals, pages and syncs by path. */
const SHARE_OF_OBJECTS = 0.45;
const FEWEST_DESCRIPTORS = 16;
/** An open object takes about 2 KiB, in the process and in the kernel together. */
const MOST_DESCRIPTORS = { servingVolumes: 131_072, other: 4096 };

export function defaultDescriptorLimit(servesVolumes: boolean, openFiles = openFileLimit()): number {
  const most = servesVolumes ? MOST_DESCRIPTORS.servingVolumes : MOST_DESCRIPTORS.other;
  return Math.max(FEWEST_DESCRIPTORS, Math.min(most, Math.floor(openFiles * SHARE_OF_OBJECTS)));
}

function openFileLimit(): number {
  return Number(/^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1] ?? 1024);
}

/**
 * Returns true if syncfs(2) reports the write-back errors of closed files. Linux does that since 5.8. Only a file
 * system on a local block device qualifies, which a non-empty `mount` (`mount.ts`) shows: FUSE, for example, does not
 * pass the call on.
 */
export function syncfsReportsErrors(mount: string, kernelRelease = release()): boolean {
  const [major = 0, minor = 0] = kernelRelease.split('.').map((part) => Number.parseInt(part, 10));
  return mount !== '' && (major > 5 || (major === 5 && minor >= 8));
}
