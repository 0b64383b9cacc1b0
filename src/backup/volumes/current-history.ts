/**
 * Finds the backups that continue a volume after a switch of sites.
 *
 * A restore by name prefers the cluster's own backups. After a promotion, the newest of them may belong to a
 * **predecessor**: a volume that a **successor** at either site has replaced.
 *
 * 1. If this cluster follows one whose volume has succeeded its own, the backups of that successor count.
 * 2. If the volume here was promoted and has no backup yet, those of its nearest predecessor with backups count.
 *
 * Invariant: the result never has a backup that a predecessor has made after the one that was promoted here.
 */
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import type { ClusterContext } from '../context.ts';
import { continuedBackups, isBackupOf, predecessorsOf } from '../history/succession.ts';
import type { Header } from '../manifest.ts';
import { describeTrash } from './grants.ts';
import { describeCluster } from './plan.ts';

/**
 * `named` are the backups of one volume name, oldest first. Returns those that continue the current volume, or null if
 * no switch keeps the cluster from preferring its own.
 */
export async function findCurrentHistory(
  named: readonly Header[],
  clusterId: string,
  context: ClusterContext,
): Promise<Header[] | null> {
  // A standby follows only scheduled backups.
  if (!named.some((each) => each.clusterId !== clusterId && each.schedule !== null)) return null;
  const own = named.filter((each) => each.clusterId === clusterId);
  return (await findFollowed(named, own, context)) ?? (await findPromoted(named, own, context));
}

/** A standby's own volume is outdated once the followed cluster has taken over from it. */
async function findFollowed(named: readonly Header[], own: readonly Header[], { client, signal }: ClusterContext) {
  const last = own.at(-1);
  if (last === undefined) return null;
  const { state, sourceClusterId } = await client.request('standbyStatus', {}, { signal });
  const followed = named.filter(({ clusterId }) => state === 'following' && clusterId === sourceClusterId);
  const successor = followed.findLast(({ settings }) =>
    predecessorsOf(settings).some((each) => isBackupOf(last, each)),
  );
  return successor ? followed.filter(({ volumeId }) => volumeId === successor.volumeId) : null;
}

/** Until its first backup, a promoted volume has those of its predecessors, up to the promoted ones. */
async function findPromoted(named: readonly Header[], own: readonly Header[], context: ClusterContext) {
  const hasName = ({ name, kind }: VolumeDescription) => kind === 'volume' && name === named[0]!.volume;
  const volume = (await describeCluster(context)).find(hasName) ?? (await describeTrash(context)).findLast(hasName);
  if (!volume?.predecessors?.[0]?.snapshotId) return null;
  if (own.some(({ volumeId }) => Number(volumeId) >= Number(volume.id))) return null;
  return volume.predecessors.map((each) => continuedBackups(each, named)).find(({ length }) => length > 0) ?? [];
}
