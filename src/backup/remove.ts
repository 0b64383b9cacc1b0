/** Removes backups, and then the chunks that no backup needs. */
import type { BackupRemoval } from '../api/backup-views.ts';
import { ArchipelagoError, forEachBounded } from '../base/index.ts';
import { PARALLEL_LOOKUPS, type TargetContext } from './context.ts';
import { readHeader } from './manifest.ts';
import { findManifestFiles } from './manifest-files.ts';
import { Pruner } from './pruner.ts';
import { LEASE_MINUTES, sweepRestoreLeases } from './restore-leases.ts';
import { hasCode, isUnreadable, noSuchBackup, notATarget } from './target/errors.ts';
import { MANIFESTS, readTargetId } from './target/format.ts';

export interface RemovalOptions {
  /** Keeps the backups that are being restored, and removes the others. */
  readonly skipsInUse?: boolean;
  /** Spares the chunks of recently interrupted backups. By default, a removal does, and a mere prune does not. */
  readonly keepsInterrupted?: boolean;
}

interface RemovalHooks {
  /** Receives the ids that are not being restored, and returns the manifests to remove. It may throw. */
  readonly select?: (ids: readonly string[]) => Promise<readonly string[]>;
  /** Runs before the pruning, which may take long, fail or be interrupted. Returns warnings. */
  readonly onRemoved?: (ids: readonly string[]) => Promise<string[]>;
}

/** Only prunes if `ids` is empty. Removes nothing if a backup is unknown, is being restored or has a newer format. */
export async function removeBackups(
  ids: readonly string[],
  context: TargetContext,
  { skipsInUse = false, keepsInterrupted = ids.length > 0, select, onRemoved }: RemovalOptions & RemovalHooks = {},
): Promise<BackupRemoval> {
  const { target, signal } = context;
  if ((await readTargetId(target)) === null && ids.length === 0) throw notATarget(target);
  const report = () => context.onProgress?.({ doneBytes: 0, totalBytes: null });
  const files = await findManifestFiles(target, ids);
  await forEachBounded(ids, PARALLEL_LOOKUPS, async (id) => {
    if (!files.has(id)) throw noSuchBackup(target, id);
    report();
    await readHeader(target, id).catch((error: unknown) => {
      // A damaged backup must be removable.
      if (!hasCode(error, 'corrupt', 'io-error')) throw error;
    });
  });
  const pruner = new Pruner(context, keepsInterrupted);
  await pruner.release([...files.values()]);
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
  const unleased = (all: readonly string[]) => [...new Set(all)].filter((id) => !leases.has(id));
  const removed = unleased((await select?.(unleased(ids))) ?? ids);
  signal.throwIfAborted();
  await forEachBounded(removed, PARALLEL_LOOKUPS, (id) => target.remove(`${MANIFESTS}/${id}`).then(report));
  await target.sync(MANIFESTS);
  const warnings = onRemoved && removed.length > 0 ? await onRemoved(removed) : [];
  await pruner.run().catch((error: unknown) => {
    if (!isUnreadable(error) || removed.length === 0) throw error;
    warnings.push(`unused chunks were kept, because ${error.message}; ${error.hint}`);
  });
  // Not for a schedule's retention, which counts each warning as a failure.
  if (!skipsInUse && pruner.totals.freedBytes > 0 && target.retainsRemovedFiles())
    warnings.push('the bucket is versioned, so the space stays in use until it expires the noncurrent versions');
  return { removed, ...pruner.totals, warnings };
}
