/** Puts back an object that an unfinished fence has moved into its owner's log (`objects/link-fence.ts`). */
import { dirname } from 'node:path';
import { isSystemError } from '../../../base/index.ts';
import type { LogParts } from '../parts.ts';
import { unlinkIfPresent } from '../system/durability.ts';
import { syncNow } from '../system/shared-files.ts';

export const copyPathOf = (displaced: string): string => `${displaced}.copy`;

/**
 * Removes `displaced` only once `object` is that file or its copy. Returns false if another process has removed
 * `displaced` or a directory meanwhile. Throws system errors.
 */
export function restoreDisplaced({ files }: LogParts, displaced: string, object: string): boolean {
  const directory = dirname(object);
  try {
    // GC removes a directory that it finds empty.
    files.mkdirSync(directory, { recursive: true, mode: 0o700 });
    try {
      files.linkSync(displaced, object);
    } catch (error) {
      if (!isSystemError(error, 'EEXIST')) throw error;
      // A previous owner's late create or link can take the free name. Only that justifies a rename over it.
      const isIntact = [displaced, copyPathOf(displaced)].some((path) => files.isSameFile(path, object));
      if (!isIntact) files.renameSync(displaced, object);
    }
    for (const path of [directory, dirname(directory)]) syncNow(files, path);
    unlinkIfPresent(files, displaced);
    syncNow(files, dirname(displaced));
  } catch (error) {
    if (isSystemError(error, 'ENOENT', 'ESTALE')) return false;
    throw error;
  }
  return true;
}
