/**
 * Ending an ownership as a barrier. All I/O that any node had in flight for the volume completes with the ownership or
 * is rejected. Further I/O needs the next epoch, which a node receives only after all earlier registry changes.
 */
import { ArchipelagoError, retryUntil } from '../../../base/index.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import { type ClusterAccess, RETRY_MS } from './cluster-access.ts';

/** A dead or paused owner is replaced well within this time. */
const END_TIMEOUT_MS = 30_000;

/** Ends the ownership in the given record. An unresponsive owner loses the volume when its lease expires. */
export async function endOwnership(cluster: ClusterAccess, { id, name, epoch, owner }: VolumeRecord): Promise<void> {
  let reason = 'it does not respond';
  const currentOwnership = () => {
    const record = cluster.registry.byId(id);
    return record?.owner && record.epoch === epoch ? record : null;
  };
  await retryUntil({ clock: cluster.clock, timeoutMs: END_TIMEOUT_MS, intervalMs: RETRY_MS }, async (remainingMs) => {
    const record = currentOwnership();
    // An owner whose lock was broken releases the volume without a request.
    if (record !== null && !record.revoked && remainingMs > 0) {
      await cluster.atNode(cluster.ownerOf(record), 'release', { id }, remainingMs).catch((error: unknown) => {
        reason = ArchipelagoError.from(error, 'release').message;
      });
    }
    return record === null;
  });
  if (currentOwnership() === null) return;
  throw committedButPending(`node ${owner?.node}, the owner of volume '${name}', has not released it: ${reason}`);
}

/** Returns the error for a change that is committed, but not yet in effect. */
export function committedButPending(cause: string): ArchipelagoError {
  return new ArchipelagoError('timeout', `the change is committed, but ${cause}`, {
    hint: 'see `archipelago cluster status`; the command is safe to repeat',
  });
}
