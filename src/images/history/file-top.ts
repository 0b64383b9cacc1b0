/**
 * Checks that the last pass names the top of its chain. Each warm pass needs a new overlay, and a pass that is repeated
 * with the previous one would finish the volume without the guest's newest writes.
 */
import { readdir, realpath, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { type DiskImage, withFile } from '../backing-chain.ts';
import { guardDestination } from '../file-guard.ts';
import { isDisk } from '../formats.ts';
import { detectFormat } from '../open.ts';
import { referencesOf } from '../references.ts';

/**
 * Throws if a guest has the image open, even as a backing file, or if a file in its directory is its overlay, or may be
 * one with newer writes.
 */
export async function refuseUnlessTop({ path, what }: DiskImage): Promise<void> {
  const real = await realpath(path);
  const { mtimeMs } = await stat(real);
  const unchecked = (other: string, cause: unknown) => {
    const { message } = ArchipelagoError.from(cause, `reading ${other}`);
    return new ArchipelagoError('conflict', `cannot check whether ${what} is the top of its chain: ${message}`, {
      cause,
      hint: `run the last pass as a user who can read ${other}, or move an unrelated file to another directory`,
    });
  };
  for (const directory of new Set([dirname(path), dirname(real)])) {
    for (const name of await readdir(directory).catch((error) => Promise.reject(unchecked(directory, error)))) {
      const other = join(directory, name);
      const backing = await backingFileOf(other, mtimeMs).catch((error) => Promise.reject(unchecked(other, error)));
      if (backing !== real) continue;
      throw new ArchipelagoError('conflict', `${what} is not the top of its chain: ${other} is its overlay`, {
        hint: 'name the newest overlay for the last pass; if that one is obsolete, move it to another directory',
      });
    }
  }
  try {
    await (await guardDestination(path, what)).close();
  } catch (error) {
    if (!(error instanceof ArchipelagoError) || error.code !== 'in-use') throw error;
    throw new ArchipelagoError('in-use', error.message, {
      hint: 'stop the guest, and name the newest overlay of its disk for the last pass',
    });
  }
}

/** Returns the real path. A damaged or unreadable file has none if its last change was before `sinceMs`. */
async function backingFileOf(path: string, sinceMs: number): Promise<string | null> {
  const stats = await stat(path).catch(nullIfMissing);
  if (!stats?.isFile()) return null;
  try {
    const backing = await withFile(path, async (file) => {
      const format = await detectFormat(file);
      return isDisk(format) ? (await referencesOf(file, format, path)).backing : null;
    });
    return backing === null ? null : await realpath(resolve(dirname(await realpath(path)), backing.name));
  } catch (error) {
    return stats.mtimeMs < sinceMs ? null : nullIfMissing(error);
  }
}

/** The name of a backing file may be a URI or JSON, which leads nowhere as a path. */
function nullIfMissing(error: unknown): null {
  const cause = error instanceof ArchipelagoError ? error.cause : error;
  if (isSystemError(cause, 'ENOENT', 'ENOTDIR', 'ELOOP', 'ENAMETOOLONG')) return null;
  throw error;
}
