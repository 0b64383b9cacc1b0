/** Removes backups, and then the chunks that no backup needs. */
import { BACKUP_ID, type BackupRemoval } from '../api/backup-views.ts';
import { ArchipelagoError } from '../base/index.ts';
import type { TargetContext } from './context.ts';
import { readHeader } from './manifest.ts';
import { Pruner } from './pruner.ts';
import { LEASE_MINUTES, sweepRestoreLeases } from './restore-leases.ts';
import { hasCode, isUnreadable, noSuchBackup, notATarget } from './target/errors.ts';
import { listNames, MANIFESTS, readTargetId } from './target/format.ts';

export interface RemovalOptions {
  /** Keeps the backups that are being restored, and removes the others. */
  readonly skipsInUse?: boolean;
}

interface RemovalHooks {
  /** Runs before the pruning, which may take long, fail or be interrupted. Returns warnings. */
  readonly onRemoved?: (ids: readonly string[]) => Promise<string[]>;
}

/** Only prunes if `ids` is empty. Removes nothing if a backup is unknown, is being restored or has a newer format. */
export async function removeBackups(
  ids: readonly string[],
  context: TargetContext,
  { skipsInUse = false, onRemoved }: RemovalOptions & RemovalHooks = {},
): Promise<BackupRemoval> {
  const { target, signal } = context;
  if ((await readTargetId(target)) === null && ids.length === 0) throw notATarget(target);
  const all = new Set(await listNames(target, MANIFESTS));
  for (const id of ids) {
    if (!BACKUP_ID.test(id) || !all.has(id)) throw noSuchBackup(target, id);
    await readHeader(target, id).catch((error: unknown) => {
      // A damaged backup must be removable.
      if (!hasCode(error, 'corrupt', 'io-error')) throw error;
    });
  }
  // A power failure must not lose the newer backup that replaces these. Its writer may have died before its sync.
  await target.sync(MANIFESTS);
  const leases = await sweepRestoreLeases(context);
  const inUse = ids.find((id) => leases.has(id));
  if (inUse !== undefined && !skipsInUse)
    throw new ArchipelagoError('in-use', `backup ${inUse} is being restored, so no backup was removed`, {
      hint:
        `wait for the restore, or cancel it; if it was killed, wait ${LEASE_MINUTES} minutes or delete ` +
        `${target.name}/${leases.get(inUse)}`,
    });
  const removed = [...new Set(ids)].filter((id) => !leases.has(id));
  signal.throwIfAborted();
  for (const id of removed) await target.remove(`${MANIFESTS}/${id}`);
  await target.sync(MANIFESTS);
  const warnings = onRemoved && removed.length > 0 ? await onRemoved(removed) : [];
  const pruner = new Pruner(context);
  await pruner.run().catch((error: unknown) => {
    if (!isUnreadable(error) || removed.length === 0) throw error;
    warnings.push(`unused chunks were kept, because ${error.message}; ${error.hint}`);
  });
  return { removed, ...pruner.totals, warnings };
}
