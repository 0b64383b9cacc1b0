/** The volumes that a schedule covers, and their groups. */
import { MAX_GROUP_VOLUMES } from '../../api/volumes/group-snapshots.ts';
import { ACCOUNT_LABEL, ArchipelagoError, abbreviate, matchesSelector, temporaryKindOf } from '../../base/index.ts';
import type { Registry, Schedule, VolumeRecord } from '../../registry/index.ts';
import { isListed } from '../volumes/filters.ts';

const MAX_NAMES_CHARACTERS = 400;

type Selection = Pick<Schedule, 'labels' | 'all'>;

export function covers(selection: Selection, volume: VolumeRecord): boolean {
  return volume.unfinished === undefined && selects(selection, volume);
}

/** Also true for an unfinished volume, which the schedule covers once its import has finished. */
export function selects({ labels, all }: Selection, volume: VolumeRecord): boolean {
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

/**
 * Groups the volumes that have the same value of a label. A volume without a value is alone. Tenants choose the names
 * of their VMs, so each account has its own group. But a VM's root disk may inherit an account that its empty disks
 * lack, so the volumes without one join the group of the only account that has their value.
 */
export function groupsOf(volumes: readonly VolumeRecord[], groupBy: string | undefined): VolumeRecord[][] {
  return partsByValue(volumes, groupBy).flat();
}

/** Returns the volumes whose guests may be captured at several instants. Those copies must displace no earlier one. */
export function findSplitVolumes(volumes: readonly VolumeRecord[], groupBy: string | undefined): VolumeRecord[] {
  const isSplit = (parts: VolumeRecord[][]) => parts.length > 1 && parts.some(([first]) => accountOf(first!) === '');
  return partsByValue(volumes, groupBy).filter(isSplit).flat(2);
}

/** Returns those of the split volumes that need an account. */
export const findSplitAccountless = (volumes: readonly VolumeRecord[], groupBy: string | undefined) =>
  findSplitVolumes(volumes, groupBy).filter((volume) => accountOf(volume) === '');

/** Returns the error of a run that cannot assign some volumes to their guest's group, or null. */
export function findSplitGroups(volumes: readonly VolumeRecord[], groupBy: string | undefined) {
  const apart = findSplitAccountless(volumes, groupBy);
  if (apart.length === 0) return null;
  const message =
    `volumes without an account are not captured at the same instant as those of accounts with their value of ` +
    `'${groupBy}': ${quoteNames(apart)}`;
  const hint = `run \`archipelago volume label NAME ${ACCOUNT_LABEL}=ACCOUNT\`, or give them another value`;
  return { volume: apart[0]!.name, error: new ArchipelagoError('conflict', message, { hint }) };
}

export function splitGroupWarnings(registry: Registry, schedule: Schedule): string[] {
  const split =
    schedule.groupBy === undefined ? null : findSplitGroups(volumesOf(registry, schedule), schedule.groupBy);
  return split === null ? [] : [`runs fail, because ${split.error.message}; ${split.error.hint}`];
}

/** Returns the groups of each value. */
function partsByValue(volumes: readonly VolumeRecord[], groupBy: string | undefined): VolumeRecord[][][] {
  const byValue = Map.groupBy(volumes, (volume) => (groupBy && labelOf(volume, groupBy)) || volume.id);
  return Array.from(byValue.values(), (same) => {
    const byAccount = Map.groupBy(same, accountOf);
    // An oversized group would get no snapshot at all.
    const isOneGuest = byAccount.size === 2 && byAccount.has('') && same.length <= MAX_GROUP_VOLUMES;
    return isOneGuest ? [same] : [...byAccount.values()];
  });
}

const accountOf = (volume: VolumeRecord) => labelOf(volume, ACCOUNT_LABEL);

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
