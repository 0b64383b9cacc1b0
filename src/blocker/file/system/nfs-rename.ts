/**
 * An NFS client takes two steps to rename over a file that its own host has open: it first renames that file to
 * `.nfs…` (a "silly rename"). Between the steps, or for good if the host is lost, the name is missing, and its content
 * is in the file that was about to replace it. The functions throw system errors.
 */
import { constants } from 'node:fs';
import { dirname } from 'node:path';
import { isSystemError } from '../../../base/index.ts';
import type { FileSystem } from './file-system.ts';

export function hasSillyRename(files: FileSystem, directory: string): boolean {
  return files.readdirSync(directory).some((name) => name.startsWith('.nfs'));
}

/** Performs the second step, if another process has performed only the first. */
export function completeRename(files: FileSystem, from: string, to: string): void {
  try {
    if (isMissing(files, to) && hasSillyRename(files, dirname(to))) files.renameSync(from, to);
  } catch (error) {
    // The rename has completed meanwhile, or the directory has been removed.
    if (!isSystemError(error, 'ENOENT')) throw error;
  }
}

function isMissing(files: FileSystem, path: string): boolean {
  try {
    files.closeSync(files.openSync(path, constants.O_RDONLY));
    return false;
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return true;
    throw error;
  }
}
