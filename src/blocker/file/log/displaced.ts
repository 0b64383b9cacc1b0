/** Puts back an object that an unfinished fence has moved into its owner's log (`objects/link-fence.ts`). */
import { dirname } from 'node:path';
import { isSystemError } from '../../../base/index.ts';
import type { LogParts } from '../parts.ts';
import { unlinkIfPresent } from '../system/durability.ts';
import { syncNow } from '../system/shared-files.ts';

/**
 * Removes `displaced` only once `object` exists. Returns false if another process has removed `displaced` or the
 * object's directory meanwhile. Throws system errors.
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
    }
    for (const path of [directory, dirname(directory)]) syncNow(files, path);
  } catch (error) {
    if (isSystemError(error, 'ENOENT', 'ESTALE')) return false;
    throw error;
  }
  unlinkIfPresent(files, displaced);
  return true;
}
