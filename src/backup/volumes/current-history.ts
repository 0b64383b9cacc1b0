/** After a switch of sites, a cluster's own newest backups of a name may be those of a replaced volume. */
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import type { ClusterContext } from '../context.ts';
import { continuedBackups, isBackupOf, predecessorsOf } from '../history/succession.ts';
import type { Header } from '../manifest.ts';
import { hasCode } from '../target/errors.ts';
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
  try {
    const own = named.filter((each) => each.clusterId === clusterId);
    return (await findFollowed(named, own, context)) ?? (await findPromoted(named, own, context));
  } catch (error) {
    // The node or its feature level is too old for a standby.
    if (hasCode(error, 'not-found', 'conflict', 'unsupported-version')) return null;
    throw error;
  }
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
