/** The volumes that a promotion replaces. They keep their data, under another name. */
import { FIRST_VOLUME, type VolumeId, withSuffix } from '../../base/index.ts';
import type { Registry, Replica, VolumeRecord } from '../../registry/index.ts';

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
