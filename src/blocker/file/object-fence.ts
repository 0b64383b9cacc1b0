/** An owner's side of fencing one of its object files. `fence.ts` has the protocol. */
import { ArchipelagoError, assert, isSystemError } from '../../base/index.ts';
import { objectMissing } from '../errors.ts';
import { type Copy, replaceByCopy } from './fence.ts';
import { fenceCopyPath } from './layout.ts';
import type { ObjectFile } from './object-file.ts';

/** Replaces the file with a private copy. The file must have no operation in flight. */
export function fenceFile(file: ObjectFile): Promise<Copy> {
  const { logDirectory, parts } = file.owner;
  assert(logDirectory !== null, 'an immutable object is never fenced');
  const temporary = fenceCopyPath(logDirectory, file.generation, file.index);
  const copy = () => replaceByCopy(parts, file.path, temporary, () => mayBeReplaced(file));
  return parts.reserve?.fencing(copy) ?? copy();
}

/**
 * The page cache may have dropped unsynced data of the old file before it was copied. The kernel reports that only on
 * a sync of that inode, and no process syncs it after the rename, so it must be synced now.
 */
async function mayBeReplaced(file: ObjectFile): Promise<void> {
  const { owner } = file;
  await owner.logSettled();
  if (!file.isUnsynced && !owner.hasAdopted(file)) return;
  try {
    await file.makeDurable();
  } catch (error) {
    owner.syncFailed(error);
    throw error;
  }
}

/** Translates an error of `fenceFile`. */
export function fenceError(file: ObjectFile, error: unknown): ArchipelagoError {
  // A later owner may have cancelled our fences or removed our log.
  const stale = file.owner.supersededNow();
  if (stale !== null) return stale;
  const { path } = error as NodeJS.ErrnoException;
  return isSystemError(error, 'ENOENT') && path === file.path
    ? objectMissing(file.generation, file.index)
    : ArchipelagoError.from(error, `fencing ${file.path}`);
}
