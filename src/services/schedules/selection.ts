/** The volumes that a schedule covers, and their groups. */
import { MAX_GROUP_VOLUMES } from '../../api/volumes/group-snapshots.ts';
import { ACCOUNT_LABEL, ArchipelagoError, temporaryKindOf } from '../../base/index.ts';
import type { Registry, Schedule, VolumeRecord } from '../../registry/index.ts';
import { isListed } from '../volumes/filters.ts';

type Selection = Pick<Schedule, 'labels' | 'all'>;

export function covers({ labels, all }: Selection, volume: VolumeRecord): boolean {
  if (volume.kind !== 'volume' || !isListed(volume)) return false;
  if (all) {
    // Hosts create these while they format or mount another volume. Their snapshots would never be pruned.
    const kind = temporaryKindOf(volume);
    return kind !== 'format' && kind !== 'replay';
  }
  for (const key in labels) if (volume.labels[key] !== labels[key]) return false;
  return true;
}

export function volumesOf(registry: Registry, selection: Selection): VolumeRecord[] {
  const { indexes } = registry;
  const count = ([key, value]: [string, string]) => indexes.byLabel(key).count(value);
  const [rarest] = Object.entries(selection.labels).sort((a, b) => count(a) - count(b));
  const candidates = rarest ? registry.byIds(indexes.byLabel(rarest[0]).ids(rarest[1])) : registry.sortedRecords('');
  return candidates.filter((volume) => covers(selection, volume));
}

/** Groups the volumes of one account that have the same value of a label. A volume without a value is alone. */
export function groupsOf(volumes: readonly VolumeRecord[], groupBy: string | undefined): VolumeRecord[][] {
  const groups = Map.groupBy(volumes, ({ id, labels }) => {
    const value = groupBy !== undefined && Object.hasOwn(labels, groupBy) && labels[groupBy];
    return value ? `${labels[ACCOUNT_LABEL] ?? ''}\n${value}` : id;
  });
  return [...groups.values()];
}

export function refuseOversized(group: readonly VolumeRecord[], key = ''): void {
  if (group.length <= MAX_GROUP_VOLUMES) return;
  const label = `${key}=${group[0]!.labels[key]}`;
  const message = `${group.length} volumes have the label ${label}, and a group has at most ${MAX_GROUP_VOLUMES}`;
  throw new ArchipelagoError('invalid-argument', message, { hint: 'group by a label that has one value for each VM' });
}
