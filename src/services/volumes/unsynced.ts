/** Finds the snapshots that were taken without the sync of their volume's mount. */
import { UNSYNCED_LABEL } from '../../base/index.ts';
import type { Registry, VolumeRecord } from '../../registry/index.ts';

/** Returns those of volumes that still exist, each with its volume. */
export function findUnsynced(registry: Registry): { volume: VolumeRecord; snapshot: VolumeRecord }[] {
  const byValue = registry.indexes.byLabel(UNSYNCED_LABEL);
  const ids = [...byValue.keys()].flatMap((value) => byValue.ids(value)).sort((a, b) => a - b);
  return registry.byIds(ids).flatMap((snapshot) => {
    const volume = snapshot.kind === 'snapshot' && snapshot.originId !== null && registry.byId(snapshot.originId);
    return volume ? { volume, snapshot } : [];
  });
}

/** Returns the volumes whose newest snapshot is unsynced. */
export function findUnsyncedVolumes(registry: Registry): VolumeRecord[] {
  return findUnsynced(registry)
    .filter(({ volume, snapshot }) => registry.indexes.byOrigin.ids(volume.id).every((id) => id <= snapshot.id))
    .map(({ volume }) => volume);
}
