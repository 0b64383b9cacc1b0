/**
 * A **copy** is a volume or snapshot that was restored or promoted from one of the backed-up cluster. It is **older**
 * unless it is known to have the data of the chosen backup, or of a later one. An older copy is never `present`.
 * Writes on top of the chosen backup itself make no older copy, because guests may run while a restore is repeated.
 */
import type { PresentVolume, VolumeDescription } from '../../api/volumes/descriptions.ts';
import { REPLACED_LABEL, withSuffix } from '../../base/index.ts';

export interface RestoreItem {
  /** The id of the manifest with its data. */
  readonly backup: string;
  readonly description: VolumeDescription;
  /** An item that is not selected can still lend its blocks, if it exists. */
  readonly isSelected?: boolean | undefined;
}

export interface OlderCopyPolicy {
  /** `replace` sets them aside, and `keep` reports them as present with their own time. Default: a conflict. */
  readonly olderCopies?: 'replace' | 'keep' | undefined;
  /** Set while this cluster is the promoted standby of the backed-up one. Its volumes are in service, and stay. */
  readonly promotion?: { readonly schedule: string | null; readonly appliedRunAt: string | null } | undefined;
}

export interface BackupState {
  readonly clusterId: string;
  readonly snapshotId: string;
  readonly snapshotAt: string;
  readonly schedule: string | undefined;
  /** Equal only for equal data. */
  readonly digest: string;
}

/** The backup from which a copy was restored, and the one that is restored now. Null if it is unreadable. */
export interface BackupPair {
  readonly own: BackupState | null;
  readonly chosen: BackupState | null;
}

/** Describes a copy that has another backup than the chosen one, or was written. */
export interface CopyAge {
  /** A promoted volume is never older. */
  readonly isOlder: boolean;
  /** The point in time of its data. Null if neither the cluster nor the target has it. */
  readonly snapshotAt: string | null;
  /** Null if the difference does not matter. */
  readonly description: string | null;
}

/** A copy that must make room for `successor`. */
export interface OutdatedCopy {
  readonly copy: PresentVolume;
  readonly successor: VolumeDescription;
}

type Relation = 'same-backup' | 'newer' | 'equal' | 'equal-unless-written' | 'more-grants' | 'older';

const UNLESS_WRITTEN = 'unless it was written in this cluster, which is unknown';

export const isSetAside = ({ labels }: PresentVolume): boolean => REPLACED_LABEL in labels;
export const asideNameOf = ({ name, id }: PresentVolume): string =>
  name.endsWith(`-replaced-${id}`) ? name : withSuffix(name, `-replaced-${id}`);

export const needsWriteCheck = ({ restoredState }: PresentVolume, { promotion }: OlderCopyPolicy): boolean =>
  restoredState !== undefined && !(restoredState.isPromoted && promotion !== undefined);

/** Returns the copies that may differ from their selected items. */
export function findDiffering(copies: readonly PresentVolume[], items: readonly RestoreItem[]) {
  const byId = new Map(items.map((item) => [item.description.id, item]));
  return copies.flatMap((copy) => {
    const { id, backup } = copy.restoredFrom!;
    const item = byId.get(id);
    if (copy.kind !== 'volume' || item === undefined || item.isSelected === false) return [];
    return item.backup === backup && !copy.restoredState?.isWritten ? [] : { copy, item };
  });
}

export function ageOf(copy: PresentVolume, item: RestoreItem, backups: BackupPair, policy: OlderCopyPolicy): CopyAge {
  const { restoredFrom, restoredState, ancestorIds } = copy;
  const { promotion, olderCopies } = policy;
  const { own } = backups;
  // Version 0.6.0 recorded no state. A promoted volume is a clone of its replica.
  const seemsPromoted = own === null ? ancestorIds.length > 0 : own.schedule === promotion?.schedule;
  const isPromoted = promotion !== undefined && (restoredState?.isPromoted ?? seemsPromoted);
  const snapshotAt = own?.snapshotAt ?? restoredState?.snapshotAt ?? (isPromoted ? promotion.appliedRunAt : null);
  const relation = compare(copy, item, backups, { snapshotAt, isPromoted });
  const isOlder =
    relation === 'equal-unless-written'
      ? olderCopies === 'replace' || isSetAside(copy)
      : relation === 'older' || relation === 'more-grants';
  const source = `backup ${restoredFrom!.backup}${snapshotAt === null ? '' : ` of ${snapshotAt}`}`;
  const writes = restoredState?.isWritten ? ', with later writes of this cluster' : '';
  return { isOlder: isOlder && !isPromoted, snapshotAt, description: describe(relation, source + writes) };
}

function compare(
  { restoredFrom, restoredState, access }: PresentVolume,
  { description, backup }: RestoreItem,
  { own, chosen }: BackupPair,
  { snapshotAt, isPromoted }: { readonly snapshotAt: string | null; readonly isPromoted: boolean },
): Relation {
  if (restoredFrom!.backup === backup) return isPromoted ? 'equal' : 'same-backup';
  if (chosen !== null && isLater(own, snapshotAt, chosen)) return 'newer';
  if (own === null || own.digest !== chosen?.digest) return 'older';
  if (isPromoted) return 'equal';
  if (restoredState?.isWritten) return 'older';
  if (exceedsGrants(access, description.access)) return 'more-grants';
  return restoredState?.isWritten === false ? 'equal' : 'equal-unless-written';
}

function describe(relation: Relation, source: string): string | null {
  return {
    'same-backup': `it has the data of ${source}`,
    newer: `it has the newer data of ${source}`,
    equal: null,
    'equal-unless-written': `it has the equal data of ${source}, ${UNLESS_WRITTEN}`,
    'more-grants': `it is an older copy with NBD grants that the backup lacks, from ${source}`,
    older: `it is an older copy, from ${source}`,
  }[relation];
}

/** The ids of one cluster only increase, so its clock does not matter. */
function isLater(own: BackupState | null, snapshotAt: string | null, chosen: BackupState): boolean {
  if (own?.clusterId === chosen.clusterId) return Number(own.snapshotId) > Number(chosen.snapshotId);
  return snapshotAt !== null && snapshotAt > chosen.snapshotAt;
}

export function exceedsGrants(present: PresentVolume['access'], backedUp: PresentVolume['access']): boolean {
  return present.some(({ client, readOnly, snapshots }) => {
    const grant = backedUp.find((each) => each.client === client);
    return grant === undefined || (grant.readOnly && !readOnly) || (snapshots && !grant.snapshots);
  });
}

/**
 * Returns the older volumes, then their snapshots, to which the successors could not be reverted, and the copies of
 * removed volumes and snapshots whose names the source has used again.
 */
export function findOutdated(
  copies: readonly PresentVolume[],
  items: readonly RestoreItem[],
  ages: ReadonlyMap<string, CopyAge>,
): OutdatedCopy[] {
  const selected = items.filter(({ isSelected = true }) => isSelected).map(({ description }) => description);
  const byId = new Map(selected.map((description) => [description.id, description]));
  const byName = new Map(selected.toReversed().map((description) => [description.name, description]));
  const known = new Set(items.map(({ description }) => description.id));
  const isOlder = (id = '') => ages.get(id)?.isOlder === true;
  const successorOf = ({ id, kind, name, ancestorIds, restoredFrom, restoredState }: PresentVolume) => {
    if (known.has(restoredFrom!.id))
      return isOlder(kind === 'volume' ? id : ancestorIds[0]) ? byId.get(restoredFrom!.id) : undefined;
    const namesake = restoredState?.isPromoted ? undefined : byName.get(name);
    return Number(namesake?.id) > Number(restoredFrom!.id) ? namesake : undefined;
  };
  return copies
    .filter((copy) => !isSetAside(copy))
    .toSorted((a, b) => Number(a.kind === 'snapshot') - Number(b.kind === 'snapshot'))
    .flatMap((copy) => {
      const successor = successorOf(copy);
      return successor === undefined ? [] : { copy, successor };
    });
}

/** Returns warnings about the copies of what the source has removed. `ids` are those that its backup has. */
export function describeRemovedCopies(volumes: readonly PresentVolume[], clusterId: string, ids: ReadonlySet<string>) {
  return volumes
    .filter(({ restoredFrom: from }) => from?.clusterId === clusterId && !ids.has(from.id))
    .filter((copy) => !isSetAside(copy) && !copy.restoredState?.isPromoted)
    .map(({ kind, name }) => `${kind} '${name}' is from an earlier restore, and this backup lacks it`);
}
