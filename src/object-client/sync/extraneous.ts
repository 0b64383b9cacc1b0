/** The local files and folders that the source of a download lacks, and their deletion. */
import { unlinkSync } from 'node:fs';
import { rmdir, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isSystemError } from '../../base/index.ts';
import { checkExamined, unlessMissing } from './local-file.ts';
import type { LocalEntry } from './local-tree.ts';
import { lockPartial } from './partial-file.ts';
import { localError, type SyncRun } from './run.ts';

/**
 * Returns the content of each folder before the folder. It keeps what an upload would have skipped, such as symbolic
 * links, and the folders that hold it.
 */
export async function findExtraneous(
  run: SyncRun,
  entries: readonly LocalEntry[],
  isAbsent: (entry: LocalEntry) => Promise<boolean>,
): Promise<Set<LocalEntry>> {
  const absent = new Set<LocalEntry>();
  await run.forEach(entries, async (entry) => {
    if (['file', 'folder', 'partial'].includes(entry.kind) && (await isAbsent(entry))) absent.add(entry);
  });
  const [extraneous, occupied] = [new Set<LocalEntry>(), new Set<string>()];
  for (const entry of entries.toReversed()) {
    if (absent.has(entry) && !occupied.has(entry.name)) extraneous.add(entry);
    else occupied.add(dirname(entry.name));
  }
  return extraneous;
}

/** Counts the files and the empty folders, which are what an upload would count as objects. */
export function countDeletions(extraneous: ReadonlySet<LocalEntry>): number {
  const parents = new Set(Array.from(extraneous, ({ name }) => dirname(name)));
  return [...extraneous].filter(({ kind, name }) => kind !== 'partial' && !parents.has(name)).length;
}

export async function deleteExtraneous(run: SyncRun, root: string, extraneous: Iterable<LocalEntry>): Promise<void> {
  for (const entry of extraneous) {
    await run.checkpoint();
    try {
      if (run.options.isDryRun || (await remove(entry))) run.record('delete', join(root, entry.name));
    } catch (error) {
      // The folder has a file that is new, or that was kept.
      if (!isSystemError(error, 'ENOTEMPTY', 'EEXIST')) run.fail(localError(entry.path, error));
    }
  }
}

/** Returns false if the entry is gone already, or belongs to another run. */
async function remove({ kind, path, version }: LocalEntry): Promise<boolean> {
  if (kind === 'folder') return (await unlessMissing(rmdir(path))) !== null;
  if (kind === 'partial') {
    const lock = await unlessMissing(lockPartial(path));
    return lock !== null && (await unlessMissing(unlink(path)).finally(lock.release)) !== null;
  }
  const exists = checkExamined(path, version);
  if (exists) unlinkSync(path);
  return exists;
}
