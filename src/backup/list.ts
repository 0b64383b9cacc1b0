/** Lists the backups of a target from the headers of their manifests. */
import type { BackupList } from '../api/backup-views.ts';
import { forEachBounded } from '../base/index.ts';
import { PARALLEL_REQUESTS, type TargetContext } from './context.ts';
import { hasCode, isUnreadable } from './errors.ts';
import { listNames, MANIFESTS, readTargetId } from './format.ts';
import { readHeader, viewOf } from './manifest.ts';

export async function listBackups({ target, signal, onProgress }: TargetContext): Promise<BackupList> {
  await readTargetId(target);
  const list: BackupList = { backups: [], unreadable: [] };
  await forEachBounded(await listNames(target, MANIFESTS), PARALLEL_REQUESTS, async (id) => {
    signal.throwIfAborted();
    onProgress?.({ doneBytes: 0, totalBytes: null });
    try {
      const header = await readHeader(target, id);
      if (header !== null) list.backups.push(viewOf(header));
    } catch (error) {
      if (!isUnreadable(error) && !hasCode(error, 'io-error')) throw error;
      list.unreadable.push({ id, problem: error.message });
    }
  });
  list.backups.sort((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt) || a.id.localeCompare(b.id));
  list.unreadable.sort((a, b) => a.id.localeCompare(b.id));
  return list;
}
