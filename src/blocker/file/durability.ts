/** What makes files and their names survive a power failure. */
import { constants } from 'node:fs';
import type { FileSystem } from './file-system.ts';
import { writeAll } from './transfer.ts';

export function openFile(files: FileSystem, path: string, flags: number): Promise<number> {
  return new Promise((resolve, reject) =>
    files.open(path, flags, 0o600, (error, fd) => (error === null ? resolve(fd) : reject(error))),
  );
}

export function closeFile(files: FileSystem, fd: number): Promise<void> {
  return new Promise((resolve, reject) => files.close(fd, (error) => (error === null ? resolve() : reject(error))));
}

/** The content of an open file, and its length. */
export function syncData(files: FileSystem, fd: number): Promise<void> {
  return new Promise((resolve, reject) => files.fdatasync(fd, (error) => (error === null ? resolve() : reject(error))));
}

/** The same by name. The kernel hands an error of an earlier write-back to whoever opens the file next and asks. */
export async function syncFile(files: FileSystem, path: string): Promise<void> {
  const fd = await openFile(files, path, constants.O_RDONLY);
  try {
    await syncData(files, fd);
  } finally {
    await closeFile(files, fd);
  }
}

/** The entries of a directory. */
export async function syncDirectory(files: FileSystem, path: string): Promise<void> {
  const fd = await openFile(files, path, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    await new Promise<void>((resolve, reject) =>
      files.fsync(fd, (error) => (error === null ? resolve() : reject(error))),
    );
  } finally {
    await closeFile(files, fd);
  }
}

/** For what may have been removed meanwhile, and then needs nothing. */
export async function unlessGone(sync: Promise<void>): Promise<void> {
  try {
    await sync;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

/** Writes a whole file and syncs it; its entry is the caller's business. */
export async function writeDurably(
  files: FileSystem,
  path: string,
  bytes: Uint8Array,
  sync = (fd: number) => syncData(files, fd),
): Promise<void> {
  const fd = await openFile(files, path, constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC);
  try {
    await writeAll(files, fd, bytes, 0);
    await sync(fd);
  } finally {
    await closeFile(files, fd);
  }
}
