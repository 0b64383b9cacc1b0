/** Finds the users of a block device on this host. */
import { constants } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { mountContaining, mountPointIdentity } from './mount-table.ts';
import { mounts } from './mounts.ts';
import { deviceNumberIn, nullIfGone, ProcessFiles, readProcessFile } from './process-files.ts';

/** Returns the device's mount points in this process's mount namespace. */
export async function mountsOf(device: string): Promise<string[]> {
  const number = await numberOf(device);
  return (await mounts()).filter((mount) => mount.device === number).map(({ path }) => path);
}

/** Returns a mount point of the device that no other file system covers, or null. */
export async function visibleMountOf(device: string): Promise<string | null> {
  const [number, table] = [await numberOf(device), await mounts()];
  const isVisible = (path: string) => mountContaining(table, path)?.device === number;
  return table.find((mount) => mount.device === number && isVisible(mount.path))?.path ?? null;
}

/** Describes a user of the device for an error message. Returns null if the device is unused. */
export async function userOf(device: string): Promise<string | null> {
  const [mount] = await mountsOf(device);
  if (mount !== undefined) return `it is mounted at ${mount}`;
  const number = await numberOf(device);
  if (number === null) return null;
  const files = await ProcessFiles.scan();
  for (const pid of files.pids) {
    if (await files.hasDeviceOpen(pid, new Set([number])))
      return `${(await readProcessFile(pid, 'comm')).trim() || 'a process'} (pid ${pid}) has it open`;
  }
  return (await isBusy(device))
    ? 'the kernel uses it, for a mount in another namespace, as swap, or for another device'
    : null;
}

/** Whether a process of any mount namespace has a file or directory of the device's file system open or mapped. */
export async function hasFilesInUse(device: string): Promise<boolean> {
  const number = await numberOf(device);
  if (number === null) return false;
  const files = await ProcessFiles.scan();
  for (const pid of files.pids)
    if ((await files.hasFilesOn(pid, new Set([number]))) || (await files.hasMapped(pid, number))) return true;
  return false;
}

/** Whether any mount namespace has a file system other than the device's on the directory `path`, or below it. */
export async function hasOtherMounts(device: string, path: string): Promise<boolean> {
  const [number, identity] = [await numberOf(device), mountPointIdentity(await mounts(), path)];
  return [...(await ProcessFiles.scan()).tables.values()].some((table) => {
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
export async function numberOf(device: string): Promise<string | null> {
  const found = await stat(device).catch(nullIfGone);
  return found === null ? null : deviceNumberIn(found.rdev);
}
