/** Removes backups, and then the chunks that no backup needs. */
import { BACKUP_ID, type BackupRemoval } from '../api/backup-views.ts';
import type { TargetContext } from './context.ts';
import { hasCode, isUnreadable, noSuchBackup, notATarget } from './errors.ts';
import { listNames, MANIFESTS, readTargetId } from './format.ts';
import { readHeader } from './manifest.ts';
import { Pruner } from './pruner.ts';

/** Only prunes if `ids` is empty. Removes nothing if one of the backups is unknown or has a newer format. */
export async function removeBackups(ids: readonly string[], context: TargetContext): Promise<BackupRemoval> {
  const { target, signal } = context;
  if ((await readTargetId(target)) === null && ids.length === 0) throw notATarget(target);
  const removed = [...new Set(ids)];
  const all = new Set(await listNames(target, MANIFESTS));
  for (const id of removed) {
    if (!BACKUP_ID.test(id) || !all.has(id)) throw noSuchBackup(target, id);
    await readHeader(target, id).catch((error: unknown) => {
      // A damaged backup must be removable.
      if (!hasCode(error, 'corrupt', 'io-error')) throw error;
    });
  }
  signal.throwIfAborted();
  for (const id of removed) await target.remove(`${MANIFESTS}/${id}`);
  await target.sync(MANIFESTS);
  const pruner = new Pruner(context);
  const warnings: string[] = [];
  await pruner.run().catch((error: unknown) => {
    if (!isUnreadable(error) || removed.length === 0) throw error;
    warnings.push(`unused chunks were kept, because ${error.message}; ${error.hint}`);
  });
  return { removed, ...pruner.totals, warnings };
}
