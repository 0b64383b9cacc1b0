/**
 * Puts back the objects that unfinished fences have moved into a log (`objects/link-fence.ts`). An owner restores only
 * from its own `claims`, and only after it has removed those of all previous owners. No other process can then take the
 * object's name away, and a later owner cancels each step by removing that directory. The functions throw system
 * errors.
 */
import { dirname } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../../base/index.ts';
import { displacedFrom, evictedPath } from '../layout.ts';
import type { LogParts } from '../parts.ts';
import { unlinkIfPresent } from '../system/durability.ts';
import type { FileSystem } from '../system/file-system.ts';
import { syncNow } from '../system/shared-files.ts';

const ATTEMPTS = 3;

/** Moves a displaced object from a previous owner's `claims` into ours. */
export function adoptDisplaced(files: FileSystem, from: string, to: string): void {
  try {
    files.renameSync(from, to);
    // A link that was sent twice gives the file this name again, and a rename between two of its names keeps both.
    unlinkIfPresent(files, from);
  } catch (error) {
    // Its fence has completed, or another takeover came first. Otherwise it stays, and keeps its directory.
    if (!isSystemError(error, 'ENOENT', 'ESTALE')) throw error;
  }
}

/** Guards the removal of an invalid log, which may have the only name of an object. A later epoch adopts that. */
export function expectNoneDisplaced({ files, directory }: LogParts, claims: string): void {
  try {
    if (files.readdirSync(claims).every((name) => displacedFrom(directory, name) === null)) return;
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return;
    throw error;
  }
  throw new ArchipelagoError('unavailable', `an interrupted takeover has left block objects in ${claims}`, {
    hint: 'open the volume again: its next owner puts them back',
  });
}

export function restoreAllDisplaced(parts: LogParts, claims: string): void {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const isDone = parts.files.readdirSync(claims).every((name) => {
      const object = displacedFrom(parts.directory, name);
      return object === null || restoreDisplaced(parts, `${claims}/${name}`, object);
    });
    if (isDone) return;
  }
  throw new ArchipelagoError('unavailable', `cannot put back the block objects in ${claims}`);
}

/** Removes `displaced` only once `object` is that file. Returns false if another process has interfered. */
export function restoreDisplaced({ files }: LogParts, displaced: string, object: string): boolean {
  const [directory, evicted] = [dirname(object), evictedPath(displaced)];
  try {
    // GC removes a directory that it finds empty.
    files.mkdirSync(directory, { recursive: true, mode: 0o700 });
    try {
      files.linkSync(displaced, object);
    } catch (error) {
      if (!isSystemError(error, 'EEXIST')) throw error;
      // The name has the object, its unused copy, or a file from a previous owner's late create or link.
      unlinkIfPresent(files, evicted);
      files.renameSync(object, evicted);
      files.linkSync(displaced, object);
    }
    for (const path of [directory, dirname(directory)]) syncNow(files, path);
    for (const path of [evicted, displaced]) unlinkIfPresent(files, path);
    syncNow(files, dirname(displaced));
    return true;
  } catch (error) {
    if (isSystemError(error, 'ENOENT', 'EEXIST', 'ESTALE')) return false;
    throw error;
  }
}
