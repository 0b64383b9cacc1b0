/** The standby as the admin API, the health assessment and the metrics show it. */
import type { StandbySummary, StandbyView } from '../../api/standby.ts';
import {
  currentReplicas,
  isBackupBase,
  isUsableClass,
  type Registry,
  type ReplicaRecord,
  replicasOf,
  type Standby,
  type VolumeRecord,
} from '../../registry/index.ts';
import { MIN_ALLOWED_LAG_MS } from './methods.ts';
import { sourceWarnings } from './warnings.ts';

const NONE: StandbySummary = {
  ...{
    state: 'none',
    target: null,
    targetId: null,
    schedule: null,
    sourceClusterId: null,
    appliedRun: null,
    appliedRunAt: null,
    pendingRun: null,
  },
  ...{ lagSeconds: null, lagging: false, problem: null, promotion: null },
};

export const pendingRunOf = ({ newestRun, applied }: Standby) => (newestRun === applied?.run ? null : newestRun);

export function standbySummary(registry: Registry, wallMs: number): StandbySummary {
  const { standby } = registry;
  if (standby === null) return NONE;
  const { target, schedule, clusterId, applied, problem, promotion } = standby;
  // The clock of the primary may be ahead.
  const lagMs = applied && Math.max(0, wallMs - Math.min(Date.parse(applied.startedAt), Date.parse(applied.appliedAt)));
  const all = promotion === null ? [] : registry.replicas();
  const missingClasses = promotion === null ? findMissingClasses(registry, standby) : [];
  return {
    state: promotion === null ? 'following' : 'promoted',
    ...{ target: target.location, targetId: target.id, schedule, sourceClusterId: clusterId, problem },
    appliedRun: applied?.run ?? null,
    appliedRunAt: applied?.startedAt ?? null,
    pendingRun: pendingRunOf(standby),
    lagSeconds: lagMs === null || promotion !== null ? null : Math.round(lagMs / 1000),
    lagging: promotion === null && (applied === null || lagMs! > applied.allowedLagMs),
    ...(standby.awaitsConfirmation && { awaitsConfirmation: true }),
    bytesPerSecond: standby.bytesPerSecond ?? null,
    ...(standby.exposesSource && !target.allowPlain && { exposesSource: true }),
    ...(missingClasses.length > 0 && { missingClasses }),
    ...(promotion === null && { behind: behindOf(registry, standby, wallMs) }),
    promotion: promotion && {
      promotedAt: promotion.promotedAt,
      recorded: promotion.isRecorded,
      pendingVolumes: currentReplicas(all, standby).size,
      volumesWithoutBackup: replicasOf(all, standby).filter((record) => awaitsBackup(registry, record)).length,
    },
  };
}

function findMissingClasses(registry: Registry, standby: Standby): string[] {
  const followed = replicasOf(registry.replicas(), standby).flatMap(({ replica }) => replica.settings.class ?? []);
  return [...new Set(followed)].filter((name) => !isUsableClass(registry, name)).sort();
}

function behindOf(registry: Registry, standby: Standby, wallMs: number): StandbySummary['behind'] {
  const { backlog, applied } = standby;
  if (backlog === undefined || backlog.groups.length + backlog.moreGroups === 0) return undefined;
  const lagOf = (at: string | null) => (at === null ? null : Math.max(0, Math.round((wallMs - Date.parse(at)) / 1000)));
  const groups = backlog.groups.map(({ volumes, dataAt, ...group }) => ({
    ...group,
    volumes: volumes.map(({ name, sizeBytes, isNew }) => ({ name, size: sizeBytes, new: isNew })),
    firstCopy: volumes.some(({ isNew }) => isNew),
    lagSeconds: lagOf(dataAt),
  }));
  const listed = new Set(groups.flatMap(({ volumes }) => volumes.map(({ name }) => name)));
  const others = replicasOf(registry.replicas(), standby).filter(({ replica }) => !listed.has(replica.settings.name));
  const otherLagSeconds = lagOf(others.map(({ replica }) => replica.snapshotAt).sort()[0] ?? null);
  const othersCurrent =
    otherLagSeconds !== null && otherLagSeconds * 1000 <= (applied?.allowedLagMs ?? MIN_ALLOWED_LAG_MS);
  return { groups, moreGroups: backlog.moreGroups, otherLagSeconds, othersCurrent };
}

export function standbyView(registry: Registry, wallMs: number): StandbyView {
  const records = registry.standby === null ? [] : replicasOf(registry.replicas(), registry.standby);
  const volumes = records.map(
    ({ name: snapshot, sizeBytes: size, replica: { settings, backup, snapshotAt, state } }) => {
      return { name: settings.name, snapshot, backup, snapshotAt, size, promoted: state === 'promoted' };
    },
  );
  volumes.sort((a, b) => (a.name < b.name ? -1 : 1));
  const summary = standbySummary(registry, wallMs);
  return { ...summary, volumes, warnings: sourceWarnings(summary) };
}

/** Returns the volume that a promotion has created from a replica, unless it was removed. */
export function promotedVolumeOf(registry: Registry, { id }: ReplicaRecord): VolumeRecord | undefined {
  return registry
    .byIds(registry.indexes.byOrigin.ids(id))
    .find(({ restoredFrom, trashed }) => restoredFrom && !trashed);
}

export function awaitsBackup(registry: Registry, record: ReplicaRecord): boolean {
  const volume = promotedVolumeOf(registry, record);
  return volume !== undefined && !registry.byIds(registry.indexes.byOrigin.ids(volume.id)).some(isBackupBase);
}
