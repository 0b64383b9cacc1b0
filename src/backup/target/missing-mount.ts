/** Recognizes the location of a disk or share that is not mounted, even if no systemd unit describes that mount. */
import { readFile } from 'node:fs/promises';
import { ArchipelagoError } from '../../base/index.ts';

const MOUNT_DIRECTORIES = ['/mnt', '/media'];

const isWithin = (path: string, directory: string) => `${path}/`.startsWith(`${directory}/`);

/** For a location without a target. Throws if it is in a directory for mounts, but on the root file system. */
export async function refuseMissingMount(realPath: string): Promise<void> {
  if (!MOUNT_DIRECTORIES.some((directory) => isWithin(realPath, directory))) return;
  if (hasMount(realPath, await readFile('/proc/self/mountinfo', 'utf8'))) return;
  throw new ArchipelagoError('not-found', `there is no backup target at ${realPath}, and nothing is mounted there`, {
    hint: 'mount its file system; to keep backups on the root file system, run `archipelago backup init` first',
  });
}

/** The root does not count. The kernel writes blanks and backslashes in octal. */
function hasMount(realPath: string, mountinfo: string): boolean {
  const escaped = realPath.replaceAll(/[ \t\n\\]/g, (each) => `\\${each.charCodeAt(0).toString(8).padStart(3, '0')}`);
  const mountPoints = mountinfo.split('\n').flatMap((line) => line.split(' ')[4] ?? []);
  return mountPoints.some((mountPoint) => mountPoint !== '/' && isWithin(escaped, mountPoint));
}
