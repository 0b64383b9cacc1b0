/**
 * Ending an ownership as a barrier. All I/O that any node had in flight for the volume completes with the ownership or
 * is rejected. Further I/O needs the next epoch, which a node receives only after all earlier registry changes.
 */
import { ArchipelagoError, retryUntil } from '../../base/index.ts';
import { type ClusterAccess, RETRY_MS } from '../../cluster/cluster-access.ts';
import { seal } from '../../cluster/sealing.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { requestedSeal, sealOfAllOwners, sealOfPreviousOwners } from '../../volume/index.ts';

/** A dead or paused owner is replaced well within this time. */
const END_TIMEOUT_MS = 30_000;
const RESPONSE_TIMEOUT_MS = 2000;

/**
 * Must precede the commit of a change that `endOwnership` completes, so that an isolated owner stops with its lease. An
 * owner that responds is spared: it releases the volume in order, which a seal could fail. If it is isolated next and
 * this node dies, the leader executes the seal request of the commit.
 */
export async function stopIsolatedOwners(cluster: ClusterAccess, record: VolumeRecord): Promise<void> {
  const { owner } = record;
  const responds =
    owner !== null &&
    (await cluster.atNode(owner.node, 'settle', {}, RESPONSE_TIMEOUT_MS).then(
      () => true,
      () => false,
    ));
  await seal(cluster, responds ? sealOfPreviousOwners(record) : sealOfAllOwners(record));
}

/**
 * Ends the ownership in the given record. An unresponsive owner loses the volume when its lease expires, and is then
 * stopped by a seal.
 */
export async function endOwnership(cluster: ClusterAccess, ended: VolumeRecord): Promise<void> {
  const { id, name, epoch, owner } = ended;
  let reason = 'it does not respond';
  const currentOwnership = () => {
    const record = cluster.registry.byId(id);
    return record?.owner && record.epoch === epoch ? record : null;
  };
  await retryUntil({ clock: cluster.clock, timeoutMs: END_TIMEOUT_MS, intervalMs: RETRY_MS }, async (remainingMs) => {
    const record = currentOwnership();
    // An owner whose lock was broken releases the volume without a request.
    if (record !== null && !record.revoked && remainingMs > 0) {
      // The call is short, because an owner that has stalled would keep it pending after it has lost the volume.
      await cluster
        .atNode(cluster.ownerOf(record), 'release', { id, epoch }, RESPONSE_TIMEOUT_MS)
        .catch((error: unknown) => {
          reason = ArchipelagoError.from(error, 'release').message;
        });
    }
    return record === null;
  });
  if (currentOwnership() === null) return stopPreviousOwners(cluster, cluster.registry.byId(id) ?? ended);
  throw committedButPending(`node ${owner?.node}, the owner of volume '${name}', has not released it: ${reason}`);
}

/** Completes an earlier command that may have failed after its commit. Does nothing without a seal request. */
export async function completeSealRequest(cluster: ClusterAccess, record: VolumeRecord): Promise<void> {
  if (record.owner !== null && record.epoch < (record.sealBelow ?? 0)) await endOwnership(cluster, record);
  else await seal(cluster, requestedSeal(record));
}

/** Completes a committed change: an isolated owner that has lost the volume would go on serving by the old state. */
export async function stopPreviousOwners(cluster: ClusterAccess, record: VolumeRecord): Promise<void> {
  await seal(cluster, sealOfPreviousOwners(record)).catch((error: unknown) => {
    const { message } = ArchipelagoError.from(error, 'sealing');
    throw committedButPending(`a previous owner may still serve volume '${record.name}': ${message}`);
  });
}

/** Returns the error for a change that is committed, but not yet in effect. */
export function committedButPending(cause: string): ArchipelagoError {
  return new ArchipelagoError('timeout', `the change is committed, but ${cause}`, {
    hint: 'see `archipelago cluster status`; the command is safe to repeat',
  });
}
