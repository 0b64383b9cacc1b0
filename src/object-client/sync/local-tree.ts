/** The listing of a local folder. It never follows a symbolic link. */
import { isUtf8 } from 'node:buffer';
import type { Stats } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { forEachBounded } from '../../base/index.ts';
import { isPartialName } from './partial-file.ts';
import { localError, type SyncRun } from './run.ts';

const PARALLEL_STATS = 8;

export interface LocalEntry {
  readonly path: string;
  /** Relative to the root of the listing. */
  readonly name: string;
  /** `special` is a symbolic link, device, socket or FIFO. A `misnamed` entry has a name that is not UTF-8. */
  readonly kind: 'file' | 'folder' | 'partial' | 'special' | 'misnamed';
  readonly bytes: number;
}

/** Lists each folder before its content. What cannot be read is recorded as a failure of the run. */
export async function listTree(run: SyncRun, root: string): Promise<LocalEntry[]> {
  const entries: LocalEntry[] = [];
  const folders = [''];
  for (const folder of folders) {
    run.options.signal.throwIfAborted();
    const children = await readdir(join(root, folder), { encoding: 'buffer' }).catch((error) => {
      run.fail(localError(join(root, folder), error));
      return [];
    });
    await forEachBounded(children, PARALLEL_STATS, async (child) => {
      const name = join(folder, child.toString());
      const path = join(root, name);
      try {
        const stats = isUtf8(child) ? await lstat(path) : null;
        const kind = stats === null ? 'misnamed' : kindOf(child.toString(), stats);
        entries.push({ path, name, kind, bytes: stats?.size ?? 0 });
        if (kind === 'folder') folders.push(name);
      } catch (error) {
        run.fail(localError(path, error));
      }
    });
  }
  return entries;
}

function kindOf(name: string, stats: Stats): LocalEntry['kind'] {
  if (stats.isFile()) return isPartialName(name) ? 'partial' : 'file';
  return stats.isDirectory() ? 'folder' : 'special';
}

/** Returns the folders above a relative name, outermost first: `a` and `a/b` for `a/b/c`. */
export function foldersAbove(name: string): string[] {
  return Array.from(name.matchAll(/\//g), ({ index }) => name.slice(0, index));
}
