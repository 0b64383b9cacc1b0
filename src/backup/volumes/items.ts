/** The input of a restore of many volumes. */
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import type { RestoreItem } from '../core/older-copies.ts';
import type { Header } from '../manifest.ts';

/** Describes the volume of a backup, or the snapshot of a part. Settings that 0.4.0 did not record are unset. */
export function describeBackup(header: Header): VolumeDescription {
  const { labels, volume, volumeId } = header;
  const unset = { accountId: null, limits: null, protected: false, access: [], image: null, restoredFrom: null };
  const settings = header.settings ?? { ...unset, createdAt: header.snapshotAt, ancestorIds: [] };
  if (header.part === 'snapshot')
    return { ...settings, labels, kind: 'snapshot', id: header.snapshotId, name: header.snapshotName ?? volume };
  // If the volume was removed before the backup, the settings are those of its snapshot.
  const ancestorIds = settings.ancestorIds.filter((id) => id !== volumeId);
  const lineage = header.settings?.lineage?.slice(settings.ancestorIds.length - ancestorIds.length);
  return { ...settings, labels, kind: 'volume', id: volumeId, name: volume, ancestorIds, ...(lineage && { lineage }) };
}

/** Selects the matching items, the snapshots of the matching volumes, and the snapshots that they descend from. */
export function selectWithRelatives<Item extends RestoreItem>(
  items: readonly Item[],
  matches: (description: VolumeDescription) => boolean,
): Item[] {
  const matching = items.map(({ description }) => description).filter(matches);
  const ids = new Set(matching.map(({ id }) => id));
  const ancestors = new Set(matching.flatMap(({ ancestorIds }) => ancestorIds));
  return items.map((item) => {
    const { id, kind, ancestorIds } = item.description;
    const isRelative = kind === 'snapshot' && (ancestors.has(id) || ids.has(ancestorIds[0] ?? id));
    return { ...item, isSelected: ids.has(id) || isRelative };
  });
}
