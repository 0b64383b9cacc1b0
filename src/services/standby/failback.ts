/** In a failback, the schedules that the other site has superseded cover the current volumes again. */
import { type PromotionMark, scheduleKeyOf } from '../../backup/standby-marks.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import {
  isReplaced,
  openPromotionsOf,
  type Registry,
  replicasOf,
  type Schedule,
  type Standby,
} from '../../registry/index.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { awaitsRestore } from '../schedules/incomplete-restore.ts';
import { acceptPromotions, noticePromotions } from '../schedules/promotions.ts';
import { quoteNames, volumesOf } from '../schedules/selection.ts';

/** The marks that one target has, as the cluster with `clusterId` has read them. */
interface TargetMarks {
  readonly clusterId: string;
  readonly targetId: string;
  readonly marks: readonly PromotionMark[];
}

/** Pauses the superseded schedules, and remembers the promotions that a failback would take back. */
export async function noticeMarks(cluster: ClusterAccess, { clusterId, targetId, marks }: TargetMarks): Promise<void> {
  const { registry } = cluster;
  for (const schedule of [...registry.schedules.values()]) {
    const own = marks.filter(({ scheduleKey }) => scheduleKey === scheduleKeyOf(clusterId, schedule.name));
    if (schedule.target?.id === targetId) await noticePromotions(cluster, schedule, own);
  }
  const { standby } = registry;
  // The volumes may have reached the followed cluster by way of another, and their schedule here may be gone.
  const mayBeReversed = (mark: PromotionMark) =>
    standby !== null &&
    (mark.clusterId === standby.clusterId || mark.scheduleKey === scheduleKeyOf(clusterId, standby.schedule));
  const promotions = marks
    .filter((mark) => mayBeReversed(mark) && !registry.promotions.has(mark.id))
    .map(({ id, clusterId }) => ({ id, clusterId, isAccepted: false }));
  if (promotions.length > 0) await cluster.propose({ type: 'rememberPromotions', promotions });
}

/** The other site may back up to another target than the one that has its promotion. An unreachable one is skipped. */
export async function noticeOtherTargets(
  cluster: ClusterAccess,
  { clusterId, backupProcesses, signal }: { clusterId: string; backupProcesses: BackupProcesses; signal: AbortSignal },
): Promise<void> {
  const { registry } = cluster;
  if (!registry.replicas().some(({ replica }) => replica.settings.restoredFrom?.clusterId === clusterId)) return;
  const targets = new Map(
    [...registry.schedules.values()].flatMap(({ target }) => (target ? [[target.id, target]] : [])),
  );
  targets.delete(registry.standby?.target.id ?? '');
  await Promise.allSettled(
    Array.from(targets.values(), async (target) => {
      const marks = await backupProcesses.run('listPromotions', { target }, { signal });
      await noticeMarks(cluster, { clusterId, targetId: target.id, marks });
    }),
  );
}

/** Accepts the promotions that this one has reversed, and resumes the schedules that they had superseded. */
export async function takeBack(cluster: ClusterAccess, standby: Standby, ownId: string) {
  const superseded = findSuperseded(cluster.registry, standby, ownId);
  const sites = sitesOnTheWay(cluster.registry, standby, ownId);
  const promotions = (standby.promotion?.earlierIds ?? [])
    .flatMap((id) => cluster.registry.promotions.get(id) ?? [])
    .filter(({ clusterId, isAccepted }) => sites.has(clusterId) && !isAccepted)
    .map((promotion) => ({ ...promotion, isAccepted: true }));
  if (promotions.length > 0) await cluster.propose({ type: 'rememberPromotions', promotions });
  for (const schedule of superseded) {
    await acceptPromotions(cluster, schedule);
    await cluster.propose({ type: 'resumeSchedule', scheduleId: schedule.scheduleId, resumedAt: cluster.now() });
  }
}

/** Returns the schedules that this promotion resumes. A repetition never reverses a later promotion elsewhere. */
export function findSuperseded(registry: Registry, standby: Standby, ownId: string): Schedule[] {
  const { promotion } = standby;
  const isOnTheWay = (site: string) => sitesOnTheWay(registry, standby, ownId).has(site);
  return [...registry.schedules.values()].filter((schedule) => {
    const open = openPromotionsOf(schedule);
    const isReversed = open.every(
      (each) => isOnTheWay(each.clusterId) && (promotion?.earlierIds.includes(each.id) ?? true),
    );
    return open.length > 0 && isReversed && !awaitsRestore(registry, schedule);
  });
}

/** Returns the followed cluster, and those through which this cluster's volumes have reached it. */
function sitesOnTheWay(registry: Registry, standby: Standby, ownId: string): Set<string | null> {
  const paths = replicasOf(registry.replicas(), standby).map(({ lineage }) =>
    (lineage?.predecessors ?? []).map(({ clusterId }) => clusterId),
  );
  return new Set([standby.clusterId, ...paths.flatMap((path) => path.slice(0, Math.max(0, path.indexOf(ownId))))]);
}

/** Returns the superseded schedules that need no action: this cluster follows their successor, and runs no guest. */
export function findDormant(registry: Registry, ownId: string): Schedule[] {
  const { standby } = registry;
  if (standby === null || standby.promotion !== null) return [];
  const isUnused = (schedule: Schedule) =>
    volumesOf(registry, schedule).every(({ id }) => registry.clientNodesOf(id).length === 0);
  // A schedule of the whole site also covers objects, which a standby does not follow.
  return findSuperseded(registry, standby, ownId).filter((schedule) => !schedule.all && isUnused(schedule));
}

/** Names the volumes of a schedule that the promotion has neither created nor replaced. */
export function strayWarnings(registry: Registry, schedule: Schedule, knownIds: ReadonlySet<number>): string[] {
  const strays = volumesOf(registry, schedule).filter((volume) => !knownIds.has(volume.id) && !isReplaced(volume));
  if (strays.length === 0) return [];
  const list = quoteNames(strays);
  return [`the schedule '${schedule.name}' also covers volumes that the other site has removed or never had: ${list}`];
}
