/**
 * Rolls a volume back to a snapshot. The registry reverts only a volume without an owner, so the owner releases it
 * first. The volume must have no clients, because their caches would no longer match it.
 */
import { ArchipelagoError, type VolumeId } from '../../../base/index.ts';
import { DOUBT_LABEL, doubtOf, refuseDoubtful, refuseProtected, type VolumeRecord } from '../../../registry/index.ts';
import { refuseClients } from '../../../volume/index.ts';
import { type ClusterAccess, hadNoEffect } from './cluster-access.ts';
import { sealToDiscard } from './sealing.ts';
import { gatherStats } from './volume-views.ts';

/** How long a client that has just disconnected may still be counted. */
const DETACH_MS = 1_000;
/** How long the owner may take to release the volume, and an unresponsive node to respond or lose its lease. */
const TIMEOUT_MS = 30_000;
const STATS_TIMEOUT_MS = 5000;

export async function revertVolume(cluster: ClusterAccess, name: string, snapshotName: string): Promise<VolumeRecord> {
  const { clock, registry } = cluster;
  const snapshot = await cluster.find(snapshotName);
  refuseDoubtful(snapshot);
  const startedMs = clock.nowMs();
  // The id is used from here on, in case the volume is renamed.
  const { id, epoch: firstEpoch } = await cluster.find(name);
  const retryOn = (error: ArchipelagoError) =>
    error.code === 'in-use' ? clock.nowMs() < startedMs + DETACH_MS : error.code === 'timeout' || hadNoEffect(error);
  const revert = async (record: VolumeRecord) => {
    // An attempt may have succeeded although its response was lost. A second revert would discard later writes.
    const isDone = record.reverted?.snapshotId === snapshot.id && record.reverted.epoch > firstEpoch;
    const reverted = isDone ? record : await attempt(cluster, record, snapshot.id);
    // None of the doubtful data is left.
    if (doubtOf(reverted) !== null) await cluster.propose({ type: 'label', id, labels: { [DOUBT_LABEL]: null } });
    // Otherwise a client that attaches on another node right now could get the previous size.
    await cluster.settle();
    return registry.byId(id) ?? reverted;
  };
  return cluster.followOwner(() => cluster.find(`id:${id}`), revert, { timeoutMs: TIMEOUT_MS, retryOn });
}

async function attempt(cluster: ClusterAccess, record: VolumeRecord, snapshotId: VolumeId): Promise<VolumeRecord> {
  const { registry } = cluster;
  const { id, epoch, name, owner } = record;
  refuseProtected(record, 'reverted');
  // A node whose lease has expired disconnects its clients before they can continue.
  const alive = cluster.members().filter((node) => registry.node(node)?.alive);
  const stats = (await cluster.atNodes(alive, 'stats', () => ({ ids: [id] }), STATS_TIMEOUT_MS)).map((outcome) => {
    if ('error' in outcome) throw ArchipelagoError.fromBody(outcome.error);
    return outcome.value;
  });
  refuseClients(record, gatherStats(stats).get(id)?.clients ?? 0);
  // A client that attaches from now on makes a node the owner, under a new epoch.
  if (owner !== null && registry.level >= 3) {
    await cluster.atNode(owner.node, 'release', { id }, TIMEOUT_MS);
    throw new ArchipelagoError('stale-epoch', `volume '${name}' was just released`);
  }
  // An isolated owner would go on serving from the old log. The registry refuses another volume's snapshot.
  if (registry.byId(snapshotId)?.originId === id) await sealToDiscard(cluster, record);
  return cluster.propose({ type: 'revert', id, epoch, snapshotId });
}
