/** Removes all logs of a volume. */
import { isSystemError } from '../../../base/index.ts';
import type { LogParts } from '../parts.ts';
import type { FileSystem } from '../system/file-system.ts';

/** An owner that has just closed its volume store may still be closing its journal. */
const ATTEMPTS = 3;

/**
 * On NFS, a file that this host has open keeps its directories until it is closed. They hold no valid log, and the next
 * full GC cycle removes them. Throws system errors.
 */
export function removeLogs({ files, isShared }: LogParts, directory: string): void {
  if (!isShared) files.rmSync(directory, { recursive: true, force: true });
  else for (let attempt = 0; attempt < ATTEMPTS; attempt++) if (removeTree(files, directory)) return;
}

/** Continues past open files, and returns false if there were any. */
function removeTree(files: FileSystem, path: string): boolean {
  try {
    if (unlinkIfFile(files, path)) return true;
    for (const name of files.readdirSync(path)) removeTree(files, `${path}/${name}`);
    files.rmdirSync(path);
  } catch (error) {
    if (isSystemError(error, 'EBUSY', 'ENOTEMPTY')) return false;
    if (!isSystemError(error, 'ENOENT')) throw error;
  }
  return true;
}

function unlinkIfFile(files: FileSystem, path: string): boolean {
  try {
    files.unlinkSync(path);
    return true;
  } catch (error) {
    if (isSystemError(error, 'EISDIR')) return false;
    throw error;
  }
}
