/** The volumes that a promotion replaces. They keep their data, under another name. */
import { FIRST_VOLUME, labelPolicy, REPLACED_LABEL, type VolumeId, withSuffix } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { Registry, Replica, VolumeRecord } from '../../registry/index.ts';
import { refuseInUse } from '../volumes/in-use.ts';
import { renameVolume } from '../volumes/renaming.ts';

/** Returns the volume that the followed one once took over from, and the one that `archipelago up` has created. */
export function findReplaced(registry: Registry, { settings }: Replica, clusterId: string): VolumeRecord[] {
  const { restoredFrom, name } = settings;
  const old = restoredFrom?.clusterId === clusterId ? registry.byId(Number(restoredFrom.id) as VolumeId) : null;
  const first = name === FIRST_VOLUME.name ? registry.byName(name) : null;
  const isUnused =
    first !== null &&
    first !== old &&
    first.epoch === 0 &&
    first.root === null &&
    Object.keys(first.labels).length === 0;
  // A cluster whose disks were rolled back uses the same ids again, but a promotion keeps the date.
  const isOld = old?.kind === 'volume' && old.createdAt <= settings.createdAt;
  return [...(isOld ? [old] : []), ...(isUnused ? [first] : [])];
}

export function replacedName({ name }: VolumeRecord, standbyId: string): string {
  const suffix = `-replaced-${standbyId.slice(0, 8)}`;
  return name.endsWith(suffix) ? name : withSuffix(name, suffix);
}

/** Without its labels, no schedule, group, Ganeti instance or claim takes the volume for its successor. */
export async function setAside(
  cluster: ClusterAccess,
  record: VolumeRecord,
  standbyId: string,
  successor: string,
): Promise<void> {
  const { id, name, labels } = record;
  const newName = replacedName(record, standbyId);
  // A guest would go on with outdated data.
  if (newName !== name) await refuseInUse(cluster, record, 'revert');
  const keys = Object.keys(labels).filter((key) => ['keep', 'binding'].includes(labelPolicy(key).restore));
  const changes = { ...Object.fromEntries(keys.map((key) => [key, null])), [REPLACED_LABEL]: successor };
  await cluster.propose({ type: 'label', id, labels: changes });
  if (newName !== name) await renameVolume(cluster, `id:${id}`, newName);
}
