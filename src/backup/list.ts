/** Lists the backups of a target from the headers of their manifests. */
import { BACKUP_ID, type BackupList } from '../api/backup-views.ts';
import { ArchipelagoError, forEachBounded } from '../base/index.ts';
import { findMissingChunks, syncChunks } from './completeness.ts';
import { PARALLEL_REQUESTS, type TargetContext } from './context.ts';
import { expectRemoved, type Header, readHeader, readManifest, viewOf } from './manifest.ts';
import { hasCode, isUnreadable } from './target/errors.ts';
import { listNames, MANIFESTS, readTargetId, UNCONFIRMED } from './target/format.ts';
import type { Target } from './target/target.ts';

export async function listBackups({ target, signal, onProgress }: TargetContext): Promise<BackupList> {
  await readTargetId(target);
  const list: BackupList = { backups: [], unreadable: [] };
  const report = () => {
    signal.throwIfAborted();
    onProgress?.({ doneBytes: 0, totalBytes: null });
  };
  const ids = (await listNames(target, MANIFESTS)).filter((name) => BACKUP_ID.test(name));
  // In this order: a backup writes its marker before its manifest.
  const unconfirmed = new Set(await listNames(target, UNCONFIRMED));
  await forEachBounded(ids, PARALLEL_REQUESTS, async (id) => {
    report();
    try {
      const header = await (unconfirmed.has(id) ? checkUnconfirmed(target, id, report) : readHeader(target, id));
      if (header === null) await expectRemoved(target, id);
      else list.backups.push(viewOf(header));
    } catch (error) {
      if (!isUnreadable(error) && !hasCode(error, 'io-error')) throw error;
      list.unreadable.push({ id, problem: error.message });
    }
  });
  list.backups.sort((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt) || a.id.localeCompare(b.id));
  list.unreadable.sort((a, b) => a.id.localeCompare(b.id));
  return list;
}

/** Makes the last check of a backup that may have died before it. Returns null if there is no such backup. */
async function checkUnconfirmed(target: Target, id: string, report: () => void): Promise<Header | null> {
  const manifest = await readManifest(target, id);
  if (manifest === null) return null;
  if ((await findMissingChunks(target, manifest.table, report)).length > 0)
    throw new ArchipelagoError('corrupt', `backup ${id} in ${target.name} has not finished, and lacks chunks`);
  await syncChunks(target, manifest.table);
  return manifest.header;
}
