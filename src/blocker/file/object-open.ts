/** The synchronous ways to open the file of a block object. */
import { constants } from 'node:fs';
import { isSystemError } from '../../base/index.ts';
import type { ObjectFile } from './object-file.ts';

/** Creates the file, and its directory if necessary. Throws system errors. */
export function createFile({ owner, path, generation }: ObjectFile): number {
  const { dataFiles } = owner.parts;
  const flags = constants.O_RDWR | constants.O_CREAT | constants.O_EXCL;
  try {
    return dataFiles.openSync(path, flags, 0o600);
  } catch (error) {
    if (!isSystemError(error, 'ENOENT')) throw error;
    owner.prepareGeneration(generation);
    return dataFiles.openSync(path, flags, 0o600);
  }
}

/** Opens a file whose inode is probably in memory. Returns null if that might block, or if it fails. */
export function reopenFile(file: ObjectFile): number | null {
  const { files, clock, backoff, isShared } = file.owner.parts;
  if (isShared) return null;
  const startedMs = clock.nowMs();
  if (backoff.isSlow(startedMs)) return null;
  let fd: number;
  try {
    fd = files.openSync(file.path, file.owner.openFlags);
  } catch {
    // The asynchronous path retries and reports the error.
    return null;
  }
  backoff.took(startedMs, clock.nowMs());
  return fd;
}
