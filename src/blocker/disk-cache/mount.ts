/** Keeps the cache from filling the file system below its mount point while its disk is missing. */
import { readFile, stat, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';

/** Records the mount point of `directory` in the file `record`. Throws if the recorded one is no longer mounted. */
export async function keepMount(directory: string, record: string): Promise<void> {
  const known = (await readIfPresent(record))?.toString() ?? '';
  if (known !== '' && `${directory}/`.startsWith(`${known}/`) && !(await isMountPoint(known)))
    throw new ArchipelagoError('unavailable', `${known} is not mounted; if that is intended, remove ${record}`);
  let mount = directory;
  while (mount !== dirname(mount) && !(await isMountPoint(mount))) mount = dirname(mount);
  if (mount !== dirname(mount) && mount !== known) await writeFile(record, mount, { flush: true });
}

async function isMountPoint(path: string): Promise<boolean> {
  const own = await stat(path).catch(nullIfMissing);
  return own !== null && own.dev !== (await stat(dirname(path))).dev;
}

export const readIfPresent = (path: string): Promise<Buffer | null> => readFile(path).catch(nullIfMissing);

function nullIfMissing(error: unknown): null {
  if (!isSystemError(error, 'ENOENT')) throw error;
  return null;
}
