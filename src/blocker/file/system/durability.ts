/** Helpers that make files and directory entries survive a power failure. */
import { constants } from 'node:fs';
import { ArchipelagoError, isSystemError } from '../../../base/index.ts';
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

/** Syncs the content and the length of an open file. */
export function syncData(files: FileSystem, fd: number): Promise<void> {
  return new Promise((resolve, reject) => files.fdatasync(fd, (error) => (error === null ? resolve() : reject(error))));
}

/** Syncs a file by path. The kernel reports an earlier write-back error to the next process that opens and syncs it. */
export async function syncFile(files: FileSystem, path: string): Promise<void> {
  const fd = await openFile(files, path, constants.O_RDONLY);
  try {
    await syncData(files, fd);
  } finally {
    await closeFile(files, fd);
  }
}

/** Syncs the entries of a directory. */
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

/** Ignores ENOENT: a file that has been removed meanwhile needs no sync. */
export async function unlessGone(sync: Promise<void>): Promise<void> {
  try {
    await sync;
  } catch (error) {
    if (!isSystemError(error, 'ENOENT')) throw error;
  }
}

/** Resolves to `otherwise` for ENOENT. `what` names the call in any other error. */
export async function unlessMissing<Value, Otherwise>(
  call: Promise<Value>,
  otherwise: Otherwise,
  what: string,
): Promise<Value | Otherwise> {
  try {
    return await call;
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return otherwise;
    throw ArchipelagoError.from(error, what);
  }
}

/** Unlike `rmSync`, this looks the path up only once, and keeps the number of every error. */
export function unlinkIfPresent(files: FileSystem, path: string): void {
  try {
    files.unlinkSync(path);
  } catch (error) {
    if (!isSystemError(error, 'ENOENT')) throw error;
  }
}

/** Writes a whole file and syncs it. The caller must sync the directory entry. */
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

export function readOrNull(files: FileSystem, path: string): Buffer | null {
  try {
    return files.readFileSync(path);
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return null;
    throw error;
  }
}
