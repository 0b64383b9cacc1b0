/** A schedule stays paused once its standby was promoted, because its volumes have a successor elsewhere. */
import type { PromotionMark } from '../../backup/standby-marks.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { openPromotionsOf, type Schedule } from '../../registry/index.ts';

/** Records the promotions that a target has for this schedule, and returns its new state. */
export async function noticePromotions(
  cluster: ClusterAccess,
  schedule: Schedule,
  marks: readonly Pick<PromotionMark, 'id' | 'clusterId'>[],
): Promise<Schedule> {
  let current = schedule;
  for (const { id, clusterId } of marks) {
    const known = current.promotions?.find((each) => each.id === id);
    if (known?.isAccepted || (known && current.paused) || cluster.registry.promotions.get(id)?.isAccepted) continue;
    const promotion = { id, clusterId, noticedAt: cluster.now() };
    current = await cluster.propose({ type: 'noticePromotion', scheduleId: schedule.scheduleId, promotion });
  }
  return current;
}

/** Returns null unless the schedule is superseded. */
export function supersededError(schedule: Schedule, code: 'conflict' | 'cancelled'): ArchipelagoError | null {
  const promotion = openPromotionsOf(schedule).at(-1);
  if (promotion === undefined) return null;
  const message = `cluster ${promotion.clusterId} has promoted its standby of the schedule '${schedule.name}'`;
  return new ArchipelagoError(code, `${message}, so the volumes here are outdated`, {
    hint: `fail back with \`archipelago standby follow\`, or keep them: \`schedule resume ${schedule.name} --force\``,
  });
}

export async function acceptPromotions(cluster: ClusterAccess, schedule: Schedule): Promise<void> {
  const ids = openPromotionsOf(schedule).map(({ id }) => id);
  if (ids.length > 0) await cluster.propose({ type: 'acceptPromotions', scheduleId: schedule.scheduleId, ids });
}
