/** Removes backups, and then the chunks that no backup needs. */

import type { BackupRemoval } from '../../api/backups/views.ts';
import { ArchipelagoError, forEachBounded } from '../../base/index.ts';
import { PARALLEL_LOOKUPS, type TargetContext } from '../context.ts';
import { readHeader } from '../manifest.ts';
import { findManifestFiles } from '../manifest-files.ts';
import { LEASE_MINUTES, sweepRestoreLeases } from '../restore-leases.ts';
import { PIN_DAYS } from '../standby-marks.ts';
import { hasCode, isUnreadable, noSuchBackup, notATarget } from '../target/errors.ts';
import { FOLLOWED, MANIFESTS } from '../target/format.ts';
import { Pruner } from './pruner.ts';

export interface RemovalOptions {
  /** Keeps the backups that are being restored, ignores those that are already removed, and removes the others. */
  readonly skipsInUse?: boolean;
  /** Spares the chunks of recently interrupted backups. By default, a removal does, and a mere prune does not. */
  readonly keepsInterrupted?: boolean;
  /** Leaves the chunks to a later prune. */
  readonly keepsChunks?: boolean;
}

interface RemovalHooks {
  /** These manifests go first, so that an interruption leaves no run without its backups. */
  readonly leading?: ReadonlySet<string>;
  /** Returns the run of a backup, whose lease also protects it. */
  readonly runOf?: (id: string) => string | null;
  /** Runs after the removal, and returns the manifests that only removed ones have needed. */
  readonly findDependents?: () => Promise<{ ids: string[]; warnings: string[] }>;
  /** Runs before the pruning, which may take long, fail or be interrupted. Returns warnings. */
  readonly onRemoved?: (ids: readonly string[]) => Promise<string[]>;
}

/** Only prunes if `ids` is empty. Removes nothing if a backup is unknown, is being restored or has a newer format. */
export async function removeBackups(
  ids: readonly string[],
  context: TargetContext,
  {
    skipsInUse = false,
    keepsInterrupted = ids.length > 0,
    keepsChunks = false,
    ...hooks
  }: RemovalOptions & RemovalHooks = {},
): Promise<BackupRemoval> {
  const { target, signal } = context;
  const { runOf, findDependents, onRemoved } = hooks;
  if ((await target.identity.read()) === null && ids.length === 0) throw notATarget(target);
  const report = () => context.onProgress?.({ doneBytes: 0, totalBytes: null });
  const files = await findManifestFiles(target, ids);
  await forEachBounded(ids, PARALLEL_LOOKUPS, async (id) => {
    if (!files.has(id) && skipsInUse) return;
    if (!files.has(id)) throw noSuchBackup(target, id);
    report();
    await readHeader(target, id).catch((error: unknown) => {
      // A damaged backup must be removable.
      if (!hasCode(error, 'corrupt', 'io-error')) throw error;
    });
  });
  const pruner = new Pruner(context, keepsInterrupted);
  if (!keepsChunks) await pruner.release([...files.values()]);
  // A power failure must not lose the newer backup that replaces these. Its writer may have died before its sync.
  await target.sync(MANIFESTS);
  const leases = await sweepRestoreLeases(context);
  const leaseOf = (id: string) => leases.get(id) ?? leases.get(runOf?.(id) ?? id);
  const inUse = ids.find(leaseOf);
  if (inUse !== undefined && !skipsInUse) throw inUseError(inUse, leaseOf(inUse)!, target.name);
  const removed = [...new Set(ids)].filter((id) => files.has(id) && leaseOf(id) === undefined);
  signal.throwIfAborted();
  const removeManifests = async (some: readonly string[]) => {
    await forEachBounded(some, PARALLEL_LOOKUPS, (id) => target.remove(`${MANIFESTS}/${id}`).then(report));
    await target.sync(MANIFESTS);
  };
  const { first = [], rest = [] } = Object.groupBy(removed, (id) => (hooks.leading?.has(id) ? 'first' : 'rest'));
  if (first.length > 0) await removeManifests(first);
  await removeManifests(rest);
  const warnings = onRemoved && removed.length > 0 ? await onRemoved(removed) : [];
  const dependents = await findDependents?.();
  warnings.push(...(dependents?.warnings ?? []));
  if (dependents !== undefined && dependents.ids.length > 0) {
    if (!keepsChunks) await pruner.release([...(await findManifestFiles(target, dependents.ids)).values()]);
    // A catalog that another process has removed must not return without its parts after a power failure.
    await target.sync(MANIFESTS);
    await removeManifests(dependents.ids);
  }
  if (keepsChunks) return { removed, ...pruner.totals, warnings };
  await pruner.run().catch((error: unknown) => {
    if (!isUnreadable(error) || removed.length === 0) throw error;
    warnings.push(`unused chunks were kept, because ${error.message}; ${error.hint}`);
  });
  // Not for a schedule's retention, which counts each warning as a failure.
  if (!skipsInUse && pruner.totals.freedBytes > 0 && target.retainsRemovedFiles())
    warnings.push('the bucket is versioned, so the space stays in use until it expires the noncurrent versions');
  return { removed, ...pruner.totals, warnings };
}

function inUseError(id: string, lease: string, targetName: string): ArchipelagoError {
  const [use, remedy] = lease.startsWith(FOLLOWED)
    ? ['is needed by a standby', `wait for its next run; if the standby is gone, wait ${PIN_DAYS} days`]
    : ['is being restored', `wait for the restore, or cancel it; if it was killed, wait ${LEASE_MINUTES} minutes`];
  return new ArchipelagoError('in-use', `backup ${id} ${use}, so no backup was removed`, {
    hint: `${remedy} or delete ${targetName}/${lease}`,
  });
}
