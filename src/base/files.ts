/** Local files outside the store. The file store has its own versions, which use its injected file system. */
import {
  closeSync,
  constants,
  fsyncSync,
  mkdirSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ArchipelagoError } from './errors.ts';
import { permissionHint } from './permissions.ts';
import { isSystemError } from './system-errors.ts';

/** Keeps a temporary name within 255 bytes. */
const MAX_STEM_LENGTH = 64;

/** Throws if the path cannot be examined. `existsSync` returns false then, which no safety check may rely on. */
export function pathExists(path: string): boolean {
  try {
    statSync(path);
    return true;
  } catch (cause) {
    if (isSystemError(cause, 'ENOENT', 'ENOTDIR')) return false;
    const { code, message } = ArchipelagoError.from(cause, `cannot check whether ${path} exists`);
    throw new ArchipelagoError(code, message, { cause, hint: permissionHint(cause) ?? 'check its disk or mount' });
  }
}

/** Makes the creations, renames and removals in a directory durable. */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, constants.O_RDONLY | constants.O_DIRECTORY);
  await directory.sync().finally(() => directory.close());
}

/** Like `syncDirectory`, but blocks the thread. */
export function syncDirectoryBlocking(path: string): void {
  const directory = openSync(path, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

/** Replaces a file atomically: readers see the old or the new content, even after a power failure. */
export function writeAtomically(
  path: string,
  content: string | Uint8Array,
  { mode = 0o666, createsDirectory = true } = {},
): void {
  const directory = dirname(path);
  if (createsDirectory) mkdirSync(directory, { recursive: true });
  const temporary = join(directory, `.${basename(path).slice(0, MAX_STEM_LENGTH)}.${process.pid}.new`);
  // An existing file would keep its owner and mode, and a link would redirect the content.
  rmSync(temporary, { force: true });
  const file = openSync(temporary, 'wx', mode);
  try {
    try {
      writeFileSync(file, content);
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
    renameSync(temporary, path);
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
  syncDirectoryBlocking(directory);
}

/**
 * Returns true if an existing file lies below a directory, after symbolic links. It compares inodes, because a bind
 * mount gives a directory a second path.
 */
export function isInsideDirectory(file: string, directory: string): boolean {
  if (!pathExists(file) || !pathExists(directory) || !statSync(file).isFile()) return false;
  const { dev, ino } = statSync(directory, { bigint: true });
  for (let path = realpathSync(file); path !== dirname(path); path = dirname(path)) {
    const parent = statSync(dirname(path), { bigint: true });
    if (parent.dev === dev && parent.ino === ino) return true;
  }
  return false;
}
