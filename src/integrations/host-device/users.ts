/** Finds the users of a block device on this host. */
import { constants, type Stats } from 'node:fs';
import { open, readdir, readFile, readlink, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { mountContaining, mountPointIdentity } from './mount-table.ts';
import { type Mount, mounts, parseMounts } from './mounts.ts';

/** On these, stat blocks while their server is unresponsive. */
const REMOTE_FILE_SYSTEMS = /^(fuse|nfs|cifs|smb|ceph|9p)/;

/** Returns the device's mount points in this process's mount namespace. */
export async function mountsOf(device: string): Promise<string[]> {
  const number = await numberOf(device);
  return (await mounts()).filter((mount) => mount.device === number).map(({ path }) => path);
}

/** Describes a user of the device for an error message. Returns null if the device is unused. */
export async function userOf(device: string): Promise<string | null> {
  const [mount] = await mountsOf(device);
  if (mount !== undefined) return `it is mounted at ${mount}`;
  const number = await numberOf(device);
  const table = await mounts();
  for (const pid of await processes()) {
    const files = await filesOf(pid, table);
    if (files.some((file) => file.isBlockDevice() && numberIn(file.rdev) === number))
      return `${await nameOf(pid)} (pid ${pid}) has it open`;
  }
  return (await isBusy(device))
    ? 'the kernel uses it, for a mount in another namespace, as swap, or for another device'
    : null;
}

/** Whether a process of any mount namespace has a file or directory of the device's file system open or mapped. */
export async function hasFilesInUse(device: string): Promise<boolean> {
  const [number, table] = [await numberOf(device), await mounts()];
  for (const pid of await processes()) {
    if ((await filesOf(pid, table)).some((file) => numberIn(file.dev) === number)) return true;
    if ((await mappedDevicesOf(pid)).some((each) => each === number)) return true;
  }
  return false;
}

/** Whether any mount namespace has a file system other than the device's on the directory `path`, or below it. */
export async function hasOtherMounts(device: string, path: string): Promise<boolean> {
  const [number, identity] = [await numberOf(device), mountPointIdentity(await mounts(), path)];
  const texts = new Set<string>();
  for (const pid of await processes()) texts.add(await readProcessFile(pid, 'mountinfo'));
  return [...texts].map(parseMounts).some((table) => {
    const paths = table
      .map((mount) => mount.path)
      .filter((each) => basename(each) === basename(path) && mountPointIdentity(table, each) === identity);
    return table.some(
      (mount) => mount.device !== number && paths.some((each) => `${mount.path}/`.startsWith(`${each}/`)),
    );
  });
}

/** Whether the kernel uses the device: for a mount in any namespace, as swap, or as part of another device. */
export function isBusy(device: string): Promise<boolean> {
  return open(device, constants.O_RDONLY | constants.O_EXCL).then(
    (file) => file.close().then(() => false),
    (error: unknown) => {
      if (isSystemError(error, 'EBUSY')) return true;
      if (isSystemError(error, 'ENOENT', 'ENXIO', 'ENODEV')) return false;
      throw ArchipelagoError.from(error, `cannot check whether ${device} is in use`);
    },
  );
}

/** Returns MAJOR:MINOR, or null if the path does not exist. */
async function numberOf(device: string): Promise<string | null> {
  const found = await stat(device).catch(nullIfGone);
  return found === null ? null : numberIn(found.rdev);
}

function numberIn(encoded: number): string {
  // Linux stores 12 bits of the major number between the two parts of the minor number.
  return `${(encoded >> 8) & 0xfff}:${(encoded & 0xff) | ((encoded >> 12) & 0xfff00)}`;
}

async function processes(): Promise<string[]> {
  return (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
}

async function filesOf(pid: string, table: readonly Mount[]): Promise<Stats[]> {
  const descriptors = (await readdir(`/proc/${pid}/fd`).catch(nullIfGone)) ?? [];
  const links = ['cwd', 'root', 'exe', ...descriptors.map((descriptor) => `fd/${descriptor}`)];
  const found = await Promise.all(links.map((link) => statIfLocal(`/proc/${pid}/${link}`, table)));
  return found.filter((file) => file !== null);
}

/** Returns MAJOR:MINOR of the files in a process's memory, which it may have closed. */
async function mappedDevicesOf(pid: string): Promise<string[]> {
  const found = (await readProcessFile(pid, 'maps')).matchAll(/^\S+ \S+ \S+ (\w+):(\w+) /gm);
  return [...found].map(([, major, minor]) => `${Number(`0x${major}`)}:${Number(`0x${minor}`)}`);
}

/** Returns an empty text if the process has ended. The mount table of a zombie fails with EINVAL. */
async function readProcessFile(pid: string, name: 'maps' | 'mountinfo'): Promise<string> {
  const text = await readFile(`/proc/${pid}/${name}`, 'utf8').catch((error: NodeJS.ErrnoException) =>
    isSystemError(error, 'EINVAL') ? null : nullIfGone(error),
  );
  return text ?? '';
}

async function statIfLocal(link: string, table: readonly Mount[]): Promise<Stats | null> {
  const path = await readlink(link).catch(nullIfGone);
  if (!path?.startsWith('/') || REMOTE_FILE_SYSTEMS.test(mountContaining(table, path)?.fileSystem ?? '')) return null;
  // A file that cannot be examined is on a broken file system, and is not the device.
  return stat(link).catch(() => null);
}

async function nameOf(pid: string): Promise<string> {
  return ((await readFile(`/proc/${pid}/comm`, 'utf8').catch(nullIfGone)) ?? 'a process').trim();
}

/** Ignores errors from processes and descriptors that disappear, or are inaccessible, during the scan. */
function nullIfGone(error: NodeJS.ErrnoException): null {
  if (isSystemError(error, 'ENOENT', 'ESRCH', 'ENXIO', 'ENODEV', 'EACCES', 'EPERM', 'ENOTCONN')) return null;
  throw error;
}
