/** An owner's side of fencing one of its object files. `fence.ts` has the protocol. */
import { ArchipelagoError, assert, isSystemError } from '../../../base/index.ts';
import { objectMissing } from '../../errors.ts';
import { fenceCopyPath } from '../layout.ts';
import { type Copy, replaceByCopy } from './fence.ts';
import { replaceByLink } from './link-fence.ts';
import type { ObjectFile } from './object-file.ts';
import { openFileLater } from './object-open.ts';

/** Replaces the file with a private copy. The file must have no operation in flight. */
export function fenceFile(file: ObjectFile): Promise<Copy> {
  const { logDirectory, parts } = file.owner;
  assert(logDirectory !== null, 'an immutable object is never fenced');
  // On NFS, a rename over a file that this host has open is not atomic.
  if (parts.isShared) file.detach();
  const temporary = fenceCopyPath(logDirectory, file.generation, file.index);
  const copy = async (): Promise<Copy> => {
    if (!parts.fencesByLink) return replaceByCopy(parts, file.path, temporary, () => mayBeReplaced(file));
    await replaceByLink(parts, file.path, temporary, async () => {
      await mayBeReplaced(file);
      const refusal = await file.owner.superseded();
      if (refusal !== null) throw refusal;
    });
    return openFileLater(file);
  };
  return parts.reserve?.fencing(copy) ?? copy();
}

/**
 * The page cache may have dropped unsynced data of the old file before it was copied. The kernel reports that only on
 * a sync of that inode, and no process syncs it after the rename, so it must be synced now. A file server has no
 * unsynced data.
 */
async function mayBeReplaced(file: ObjectFile): Promise<void> {
  const { owner } = file;
  await owner.logSettled();
  if (owner.parts.isShared) return;
  if (!file.isUnsynced && !owner.hasAdopted(file)) return;
  try {
    await file.makeDurable();
  } catch (error) {
    owner.syncFailed(error);
    throw error;
  }
}

/** Translates an error of `fenceFile`. */
export async function fenceError(file: ObjectFile, error: unknown): Promise<ArchipelagoError> {
  // A later owner may have cancelled our fences or removed our log.
  const stale = await file.owner.superseded();
  if (stale !== null) return stale;
  const { path } = error as NodeJS.ErrnoException;
  return isSystemError(error, 'ENOENT') && path === file.path
    ? objectMissing(file.generation, file.index)
    : ArchipelagoError.from(error, `fencing ${file.path}`);
}

/** Resolves to the action of another host that explains a failed transfer, or to null. */
export async function causeOnServer({ owner, path, generation, index }: ObjectFile): Promise<ArchipelagoError | null> {
  const refusal = await owner.superseded();
  if (refusal?.code === 'stale-epoch') return refusal;
  return owner.parts.files.promises.stat(path).then(
    () => null,
    (error: unknown) => (isSystemError(error, 'ENOENT') ? objectMissing(generation, index) : null),
  );
}
