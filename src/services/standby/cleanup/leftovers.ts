/** Finds the volumes and snapshots that switches have left, and their witnesses, from the registry alone. */
import type { Leftover } from '../../../api/standby-cleanup.ts';
import { EMPTY_VERSION, type Witness } from '../../../backup/core/cleanup-plan.ts';
import { BACKUP_BASE_LABEL, CLAIM_LABEL, DRILL_LABEL, type PageRef, REPLACED_LABEL } from '../../../base/index.ts';
import { visitInSlices } from '../../../cluster/slices.ts';
import { currentReplicas, type Registry, replicasOf, type VolumeRecord } from '../../../registry/index.ts';
import { isInternal, isListed } from '../../volumes/filters.ts';
import { findReplaced, localSourceOf } from '../replaced-volumes.ts';

export interface Candidate {
  readonly record: VolumeRecord;
  readonly origin: Leftover['origin'];
  readonly witnesses: readonly Witness[];
  /** The backup of this volume from which the other site has continued. */
  readonly continuedBackup?: string | undefined;
  /** Why it stays, whatever its data is. */
  readonly obstacle?: string | undefined;
}

export const versionOf = (root: PageRef | null) => (root ? `${root.generation}/${root.sequence}` : EMPTY_VERSION);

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
    const continuedBackup = continued.get(record.id) ?? record.replaced?.backup;
    candidates.push({
      ...{ record, origin, continuedBackup, witnesses: witnessesOf(registry, record, origin, continuedBackup) },
      obstacle: isClaimed ? 'the next failback needs it to map its Kubernetes claim' : undefined,
    });
  });
  return candidates;
}

function witnessesOf(
  registry: Registry,
  record: VolumeRecord,
  origin: Leftover['origin'],
  continuedBackup: string | undefined,
): Witness[] {
  const { root, sizeBytes, reverted, restoredState } = record;
  if (origin === 'drill') return reverted ? [] : [{ version: versionOf(root), sizeBytes, lastSnapshotId: 0 }];
  const own = restoredState
    ? [{ version: versionOf(restoredState.root), sizeBytes: restoredState.sizeBytes, lastSnapshotId: 0 }]
    : [];
  // The backups of a restored volume have writes that no successor has.
  const hasSuccessor = continuedBackup !== undefined || (origin === 'replaced' && record.replaced === undefined);
  if (!hasSuccessor) return own;
  const bases = registry.byIds(registry.indexes.byOrigin.ids(record.id)).flatMap(({ id, root, sizeBytes, labels }) =>
    Object.entries(labels)
      .filter(([key]) => key.startsWith(BACKUP_BASE_LABEL))
      .map(
        ([, backup]): Witness => ({
          version: versionOf(root),
          sizeBytes,
          lastSnapshotId: id,
          ...(backup !== continuedBackup && { backup }),
        }),
      ),
  );
  return [...bases.filter(({ backup }) => !backup), ...own, ...bases.filter(({ backup }) => backup)];
}
