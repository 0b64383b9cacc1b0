/**
 * Finds the volumes and snapshots that switches have left, from the registry alone.
 *
 * A **witness** is a map whose data is also elsewhere: that of a restore or a clone when it appeared, or that of a last
 * backup. Each is the map of a snapshot, whose blocks no write changes in place. A volume with the root of a witness
 * therefore has its data. Merges leave such a root as it is (`volume/merge/unwritten.ts`).
 */
import type { Leftover } from '../../../api/standby-cleanup.ts';
import { BACKUP_BASE_LABEL, CLAIM_LABEL, DRILL_LABEL, type PageRef, REPLACED_LABEL } from '../../../base/index.ts';
import { visitInSlices } from '../../../cluster/slices.ts';
import { currentReplicas, type Registry, replicasOf, type VolumeRecord } from '../../../registry/index.ts';
import { isInternal, isListed } from '../../volumes/filters.ts';
import { findReplaced, localSourceOf } from '../replaced-volumes.ts';

export interface Witness {
  readonly root: PageRef | null;
  readonly sizeBytes: number;
  /** The volume's snapshots above this id may have other writes. */
  readonly lastSnapshotId: number;
  /** Set for a backup that the other site has not continued. It counts only while the target has it. */
  readonly backup?: string;
}

export interface Candidate {
  readonly record: VolumeRecord;
  readonly origin: Leftover['origin'];
  readonly witnesses: readonly Witness[];
  /** Why it stays, whatever its data is. */
  readonly obstacle?: string | undefined;
}

/** Returns the followed cluster. A promoted standby has none, because what it has restored is in service. */
export const followedClusterOf = ({ standby }: Registry) => (standby?.promotion === null ? standby.clusterId : null);

export const snapshotsOf = (registry: Registry, { id }: VolumeRecord) =>
  registry.byIds(registry.indexes.byOrigin.ids(id)).filter((record) => isListed(record) && !isInternal(record));

/** The snapshots of an existing volume follow that volume, unless only they were set aside. */
export async function findCandidates(registry: Registry, clusterId: string): Promise<Candidate[]> {
  const { standby } = registry;
  const followed = followedClusterOf(registry);
  const all = registry.replicas();
  const needed = new Set(standby === null ? [] : replicasOf(all, standby).map(({ id }) => id));
  const continued = new Map<number, string>();
  for (const record of followed === null ? [] : currentReplicas(all, standby!).values()) {
    const { id, backup } = localSourceOf(record, clusterId) ?? {};
    for (const old of findReplaced(registry, record, clusterId))
      if (String(old.id) === id) continued.set(old.id, backup!);
  }
  const originOf = (record: VolumeRecord): Leftover['origin'] | null => {
    const { id, kind, labels, replica, restoredFrom, originId } = record;
    if (replica !== undefined) return replica.state === 'current' && !needed.has(id) ? 'replica' : null;
    const volume = kind === 'snapshot' && originId !== null ? registry.byId(originId) : null;
    if (record.replaced !== undefined) return 'replaced';
    if (REPLACED_LABEL in labels && !(volume && REPLACED_LABEL in volume.labels)) return 'replaced';
    if (volume !== null) return null;
    if (continued.has(id)) return 'superseded';
    // A drill's clone that went into service keeps the label through backups, but its first map is then its own data.
    if (kind === 'volume' && labels[DRILL_LABEL] === 'true' && restoredFrom === undefined) return 'drill';
    return followed !== null && restoredFrom?.clusterId === followed ? 'restored' : null;
  };
  const candidates: Candidate[] = [];
  await visitInSlices(registry.sortedRecords(), (record) => {
    const origin = isListed(record) && !isInternal(record) && !record.trashed ? originOf(record) : null;
    if (origin === null) return;
    const isClaimed = origin === 'superseded' && CLAIM_LABEL in record.labels;
    candidates.push({
      ...{ record, origin, witnesses: witnessesOf(registry, record, origin, continued.get(record.id)) },
      obstacle: isClaimed ? 'the next failback needs it to map its Kubernetes claim' : undefined,
    });
  });
  return candidates;
}

function witnessesOf(
  registry: Registry,
  record: VolumeRecord,
  origin: Leftover['origin'],
  continuedBackup = record.replaced?.backup,
): Witness[] {
  const { root, sizeBytes, reverted, restoredState } = record;
  if (origin === 'drill') return reverted ? [] : [{ root, sizeBytes, lastSnapshotId: 0 }];
  const own = restoredState ? [{ ...restoredState, lastSnapshotId: 0 }] : [];
  // The backups of a restored volume have writes that no successor has.
  const hasSuccessor = continuedBackup !== undefined || (origin === 'replaced' && record.replaced === undefined);
  if (!hasSuccessor) return own;
  const bases = registry.byIds(registry.indexes.byOrigin.ids(record.id)).flatMap(({ id, root, sizeBytes, labels }) =>
    Object.entries(labels)
      .filter(([key]) => key.startsWith(BACKUP_BASE_LABEL))
      .map(
        ([, backup]): Witness => ({
          root,
          sizeBytes,
          lastSnapshotId: id,
          ...(backup !== continuedBackup && { backup }),
        }),
      ),
  );
  return [...bases.filter(({ backup }) => !backup), ...own, ...bases.filter(({ backup }) => backup)];
}
