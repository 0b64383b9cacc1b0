/** The volumes that a schedule covers, and their groups. */
import { MAX_GROUP_VOLUMES } from '../../api/volumes/group-snapshots.ts';
import { ACCOUNT_LABEL, ArchipelagoError, abbreviate, matchesSelector, temporaryKindOf } from '../../base/index.ts';
import type { Registry, Schedule, VolumeRecord } from '../../registry/index.ts';
import { isListed } from '../volumes/filters.ts';

const MAX_NAMES_CHARACTERS = 400;

type Selection = Pick<Schedule, 'labels' | 'all'>;

export function covers({ labels, all }: Selection, volume: VolumeRecord): boolean {
  if (volume.kind !== 'volume' || !isListed(volume)) return false;
  if (all) {
    // Its successor continues its backups, and further ones would count as diverged.
    if (volume.replaced !== undefined) return false;
    // Hosts create these while they format or mount another volume. Their snapshots would never be pruned.
    const kind = temporaryKindOf(volume);
    return kind !== 'format' && kind !== 'replay';
  }
  return matchesSelector(volume.labels, labels);
}

export function volumesOf(registry: Registry, selection: Selection): VolumeRecord[] {
  const { indexes } = registry;
  const count = ([key, value]: [string, string]) => indexes.byTrimmedLabel(key).count(value);
  const [rarest] = Object.entries(selection.labels).sort((a, b) => count(a) - count(b));
  const candidates = rarest
    ? registry.byIds(indexes.byTrimmedLabel(rarest[0]).ids(rarest[1]))
    : registry.sortedRecords('');
  return candidates.filter((volume) => covers(selection, volume));
}

/** Groups the volumes of one account that have the same value of a label. A volume without a value is alone. */
export function groupsOf(volumes: readonly VolumeRecord[], groupBy: string | undefined): VolumeRecord[][] {
  const groups = Map.groupBy(volumes, (volume) => {
    const value = groupBy && labelOf(volume, groupBy);
    return value ? `${labelOf(volume, ACCOUNT_LABEL)}\n${value}` : volume.id;
  });
  return [...groups.values()];
}

/**
 * A VM's root disk inherits the account of its image, but its empty disks have none, and so form another group. Two
 * accounts with the same value are no mistake, because tenants choose the names of their VMs.
 */
export function splitGroupWarnings(registry: Registry, schedule: Schedule): string[] {
  const { groupBy } = schedule;
  if (groupBy === undefined) return [];
  const grouped = volumesOf(registry, schedule).filter((volume) => labelOf(volume, groupBy));
  const hasAccount = (volume: VolumeRecord) => labelOf(volume, ACCOUNT_LABEL) !== '';
  const valuesOfAccounts = new Set(grouped.filter(hasAccount).map((volume) => labelOf(volume, groupBy)));
  const apart = grouped.filter((volume) => !hasAccount(volume) && valuesOfAccounts.has(labelOf(volume, groupBy)));
  if (apart.length === 0) return [];
  return [
    'these volumes have no account, so they are not captured at the same instant as the others with their label ' +
      `'${groupBy}': ${quoteNames(apart)}; run \`archipelago volume label NAME ${ACCOUNT_LABEL}=ACCOUNT\``,
  ];
}

export function quoteNames(volumes: readonly Pick<VolumeRecord, 'name'>[]): string {
  return abbreviate(volumes.map(({ name }) => `'${name}'`).join(', '), MAX_NAMES_CHARACTERS);
}

const labelOf = ({ labels }: VolumeRecord, key: string) => (Object.hasOwn(labels, key) ? labels[key]! : '');

export function refuseOversized(group: readonly VolumeRecord[], key = ''): void {
  if (group.length <= MAX_GROUP_VOLUMES) return;
  const label = `${key}=${group[0]!.labels[key]}`;
  const message = `${group.length} volumes have the label ${label}, and a group has at most ${MAX_GROUP_VOLUMES}`;
  throw new ArchipelagoError('invalid-argument', message, { hint: 'group by a label that has one value for each VM' });
}
