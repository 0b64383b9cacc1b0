/**
 * The variant of `fence.ts` for NFS, which never renames over the object. If any process of this host uses the object,
 * the NFS client would first rename it to `.nfs…`. No takeover can cancel that request: delayed by a partition, it
 * removes the file of a later owner. The steps below fail once a takeover has emptied and removed `claims`:
 *
 * 1. The object is displaced: linked into `claims`. A rename that is sent twice could replace it with another file.
 * 2. Its name is freed by a rename into `claims`.
 * 3. The copy is linked from `claims` to the object's name. A link replaces nothing.
 *
 * Before step 3 the name is missing. The next fence or takeover puts a displaced object back, even if another file has
 * taken its name. It is never outdated, because the owner removes it durably before it writes to the copy.
 */
import { dirname } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../../base/index.ts';
import { displacedFrom, evictedPath } from '../layout.ts';
import type { FileStoreParts } from '../parts.ts';
import { syncAndClose } from '../sync/pending-sync.ts';
import { syncDirectory } from '../system/durability.ts';
import { openCopy } from './fence.ts';

const ATTEMPTS = 3;
let lastAttempt = 0;

/**
 * Replaces `path` with a copy, which the caller must open. `temporary` is the prefix of the files in `claims`.
 * `mayBeReplaced` must reject once a takeover has begun to empty `claims`: that may have adopted the object, so that
 * `path` is another file.
 */
export async function replaceByLink(
  parts: FileStoreParts,
  path: string,
  temporary: string,
  mayBeReplaced: () => Promise<void>,
): Promise<void> {
  const { fenceFiles: files } = parts;
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    if (!(await restore(parts, dirname(temporary), path))) continue;
    const displaced = `${temporary}.${parts.process.store}-${++lastAttempt}`;
    const copy = `${displaced}.copy`;
    try {
      const fd = await openCopy(parts, path, copy);
      // NFS cannot remove a name through which this host has the file open.
      await syncAndClose(files, fd);
      await mayBeReplaced();
      if (await exchange(parts, path, displaced, copy)) return;
    } finally {
      await files.promises.unlink(copy).catch(() => {
        // The file was never created, or the next takeover removes it.
      });
    }
  }
  // This must not be `not-found`, which would let the volume give the block up as damaged.
  throw new ArchipelagoError('io-error', `fencing ${path}: the file server refused to replace it ${ATTEMPTS} times`);
}

/** Puts back what an earlier attempt has displaced. Returns false if that must be repeated. */
async function restore(parts: FileStoreParts, claims: string, path: string): Promise<boolean> {
  const names = await parts.files.promises.readdir(claims);
  const name = names.find((each) => displacedFrom(parts.directory, each) === path);
  return name === undefined || parts.runLogTask('restoreDisplaced', `${claims}/${name}`, path);
}

/** Returns false if the outcome is unknown: a request that the client sends twice fails although it took effect. */
async function exchange({ files }: FileStoreParts, path: string, displaced: string, copy: string): Promise<boolean> {
  try {
    await files.promises.link(path, displaced);
    await syncDirectory(files, dirname(displaced));
    await files.promises.rename(path, evictedPath(displaced));
    await files.promises.link(copy, path);
    await syncDirectory(files, dirname(path));
    await files.promises.unlink(evictedPath(displaced));
    await files.promises.unlink(displaced);
    await syncDirectory(files, dirname(displaced));
    return true;
  } catch (error) {
    if (isSystemError(error, 'ENOENT', 'EEXIST', 'ESTALE')) return false;
    throw error;
  }
}
