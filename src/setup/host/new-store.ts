/** Prepares the directory of a new cluster's store. */
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, rmdirSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { KEY_DIRECTORIES } from '../../blocker/index.ts';
import type { SystemUser } from '../../daemon/users.ts';

/**
 * Creates the directory for the user, or takes over an empty one that root owns. Never touches data. Returns a function
 * that undoes the changes.
 */
export function prepareStoreDirectory(directory: string, user: SystemUser): () => void {
  const undo: (() => void)[] = [];
  const rollBack = () => {
    for (const step of undo.toReversed()) step();
  };
  try {
    refuseContent(directory);
    for (const path of missingDirectories(directory)) {
      mkdirSync(path);
      undo.push(() => rmdirSync(path));
      chmodSync(path, path === directory ? 0o700 : 0o755);
    }
    const { uid, gid } = statSync(directory);
    if (uid === 0 && user.uid !== 0) {
      chownSync(directory, user.uid, user.gid);
      undo.push(() => chownSync(directory, uid, gid));
    }
  } catch (error) {
    // A file server may deny root an operation that it allows the user. The access check decides.
    if (isSystemError(error, 'EPERM', 'EACCES') && existsSync(directory)) return rollBack;
    rollBack();
    throw ArchipelagoError.from(error, `preparing ${directory}`);
  }
  return rollBack;
}

/** Returns the missing directories on the path, outermost first. */
function missingDirectories(directory: string): string[] {
  return existsSync(directory) ? [] : [...missingDirectories(dirname(directory)), directory];
}

export function refuseContent(directory: string): void {
  // The creation of an encrypted store writes a key slot before the superblock.
  const isContent = (name: string) => !['lost+found', ...KEY_DIRECTORIES].includes(name) && !name.startsWith('making-');
  const entries = existsSync(directory) ? readdirSync(directory).filter(isContent) : [];
  if (entries.includes('superblock')) {
    throw new ArchipelagoError('conflict', `${directory} already holds the store of a cluster`, {
      hint:
        'join that cluster with `archipelago cluster join`, restore it with `archipelago cluster restore`, or ' +
        'use another --store-directory',
    });
  }
  if (entries.length === 0) return;
  throw new ArchipelagoError('conflict', `${directory} is not empty: it has ${entries.slice(0, 3).join(', ')}`, {
    hint: 'give the store a directory of its own; a missing one is created',
  });
}
