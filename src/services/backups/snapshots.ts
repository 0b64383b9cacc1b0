/** The lifetime of the snapshots that backups take. */
import { ACCOUNT_LABEL, ArchipelagoError, BACKUP_SESSION_LABEL } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { countSkippedIds, type VolumeRecord } from '../../registry/index.ts';
import { retryCleanup } from '../volumes/cleanup.ts';
import { disconnectClients } from '../volumes/clients.ts';
import { removeIfUnused } from './sweeper.ts';

/** How long the job waits for the removal of its snapshot. */
const RELEASE = { timeoutMs: 10 * 60_000, intervalMs: 200 };

/** Protects a new snapshot from the sweeper while this node keeps its lease, and takes it out of its account. */
export async function holdSnapshot(cluster: ClusterAccess, { id }: VolumeRecord): Promise<VolumeRecord> {
  const labels = { [BACKUP_SESSION_LABEL]: `${cluster.node}/${cluster.livenessEpoch()}`, [ACCOUNT_LABEL]: null };
  return cluster.propose({ type: 'label', id, labels });
}

/** Removes the snapshot of an ended session, unless it is a base. Never rejects. */
export async function releaseSnapshot(
  cluster: ClusterAccess,
  { id }: VolumeRecord,
  isCancelled: boolean,
): Promise<void> {
  await retryCleanup(cluster, RELEASE, async () => {
    await cluster.barrier();
    const record = cluster.registry.byId(id);
    if (record === null) return;
    if (BACKUP_SESSION_LABEL in record.labels)
      await cluster.propose({ type: 'label', id, labels: { [BACKUP_SESSION_LABEL]: null } });
    await removeIfUnused(cluster, id).catch(async (error: unknown) => {
      // The client may be suspended, or blocked on its target.
      if (isCancelled) await disconnectClients(cluster, record, null);
      throw error;
    });
  }).catch(() => undefined); // The attempts continue in the background.
}

/** Ids order the backups, so a cluster that was rolled back must not use those again that a target has. */
export async function skipKnownIds(cluster: ClusterAccess, lastKnownId = 0): Promise<void> {
  const { nextVolumeId } = cluster.registry;
  if (lastKnownId < nextVolumeId) return;
  if (nextVolumeId + countSkippedIds(nextVolumeId, lastKnownId) <= lastKnownId) {
    const cause = `this cluster cannot reach volume id ${lastKnownId}, which its backups in the target have used`;
    throw new ArchipelagoError('conflict', `${cause}, so restores would prefer them to a new backup`, {
      hint:
        'if a recovered copy of this cluster has used the target, remove its runs and backups with `archipelago ' +
        'backup rm`; if this cluster was rolled back to before a recovery, use a new target',
    });
  }
  await cluster.propose({ type: 'skipVolumeIds', lastForeignId: lastKnownId });
  await cluster.barrier();
}
