/** The listing of a local folder. It never follows a symbolic link. */
import { isUtf8 } from 'node:buffer';
import { lstatSync, type Stats } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { type FileVersion, versionOf } from './local-file.ts';
import { isPartialName } from './partial-file.ts';
import { localError, type SyncRun } from './run.ts';

export interface LocalEntry {
  /** A download updates the path and the version when it moves the entry out of the way. */
  path: string;
  version: FileVersion | null;
  /** Relative to the root of the listing. */
  readonly name: string;
  /** `special` is a symbolic link, device, socket or FIFO. A `misnamed` entry has a name that is not UTF-8. */
  kind: 'file' | 'folder' | 'partial' | 'special' | 'misnamed' | 'excluded' | 'unreadable';
  readonly bytes: number;
  /**
   * The permission bits that the folders below the root leave effective. Objects record no folder's mode, so a file in
   * a private folder must itself be recorded as private.
   */
  modeMask?: number;
  /** Why the entry is unreadable. It is absent for `lost+found`, which belongs to root and has no data of the user. */
  error?: ArchipelagoError;
}

/** Lists each folder before its content. `descends` selects the folders whose content is listed. */
export async function listTree(run: SyncRun, root: string, descends = (_name: string) => true): Promise<LocalEntry[]> {
  const entries: LocalEntry[] = [];
  const folders: LocalEntry[] = [{ path: root, name: '', kind: 'folder', bytes: 0, version: null }];
  for (const folder of folders) {
    if (folder.name !== '' && !descends(folder.name)) continue;
    const children = await readdir(folder.path, { encoding: 'buffer' }).catch((error) => {
      if (folder.name === '') throw localError(root, error);
      folder.kind = 'unreadable';
      if (basename(folder.name) !== 'lost+found' || !isSystemError(error, 'EACCES'))
        folder.error = unreadableError(folder.path, error);
      return [];
    });
    const [above, directory] = [folder.name && `${folder.name}/`, join(folder.path, '_').slice(0, -1)];
    for (const child of children) {
      await run.checkpoint();
      const ownName = child.toString();
      const entry = examine(run, directory + ownName, above + ownName, isUtf8(child));
      entry.modeMask = (entry.modeMask ?? 0o777) & (folder.modeMask ?? 0o777);
      entries.push(entry);
      if (entry.kind === 'folder') folders.push(entry);
    }
  }
  return entries;
}

function examine(run: SyncRun, path: string, name: string, isValidName: boolean): LocalEntry {
  const withoutStats = (kind: LocalEntry['kind']) => ({ path, name, kind, bytes: 0, version: null });
  if (run.isExcluded(name)) return withoutStats('excluded');
  if (!isValidName) return withoutStats('misnamed');
  try {
    const stats = lstatSync(path);
    return stats.isDirectory() && run.isExcluded(`${name}/`) ? withoutStats('excluded') : entryOf(path, name, stats);
  } catch (error) {
    return { ...withoutStats('unreadable'), error: unreadableError(path, error) };
  }
}

export function entryOf(path: string, name: string, stats: Stats): LocalEntry {
  // Without the search permission, the group or the others reach nothing in a folder.
  const modeMask = stats.isDirectory() ? 0o700 | ((stats.mode & 0o011) * 0o7) : 0o777;
  return { path, name, kind: kindOf(basename(name), stats), bytes: stats.size, version: versionOf(stats), modeMask };
}

function kindOf(name: string, stats: Stats): LocalEntry['kind'] {
  if (stats.isFile()) return isPartialName(name) ? 'partial' : 'file';
  return stats.isDirectory() ? 'folder' : 'special';
}

function unreadableError(path: string, cause: unknown): ArchipelagoError {
  const { code, message } = localError(path, cause);
  return new ArchipelagoError(code, message, { cause, hint: 'leave out what cannot be read with --exclude' });
}

/** Returns the folders above a relative name, outermost first: `a` and `a/b` for `a/b/c`. */
export function foldersAbove(name: string): string[] {
  const folders: string[] = [];
  for (let end = name.indexOf('/'); end !== -1; end = name.indexOf('/', end + 1)) folders.push(name.slice(0, end));
  return folders;
}
