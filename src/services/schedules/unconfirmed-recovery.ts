/**
 * A recovered cluster may be a copy of one that is still in service, with the same id, schedules and targets. Its
 * schedules, its standby and its backups to those targets therefore wait until an operator confirms that it has
 * replaced the original.
 *
 * A recovery below level 8 leaves no mark in the registry. It is unconfirmed until the first ids of its incarnation
 * are skipped, or the cluster is confirmed at level 8. That includes a recovery by version 0.7.0, which keeps the
 * targets that it has used since.
 */
import { ArchipelagoError, supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import {
  INCARNATION_RANGE,
  incarnationOf,
  openPromotionsOf,
  type Registry,
  type Schedule,
} from '../../registry/index.ts';

/** Far more than a restore skips to pass the ids of its source. */
const UNCONFIRMED_IDS = 100_000_000;

/** Returns the first id of this incarnation while its recovery is unconfirmed. */
export function firstUnconfirmedId(registry: Registry): number | undefined {
  const { nextVolumeId } = registry;
  const firstId = incarnationOf(nextVolumeId) * INCARNATION_RANGE;
  const isUnconfirmed =
    registry.collection().awaitsConfirmation ?? (firstId > 0 && nextVolumeId <= firstId + UNCONFIRMED_IDS);
  return isUnconfirmed ? firstId : undefined;
}

export async function confirmRecovery(cluster: ClusterAccess): Promise<void> {
  const firstId = firstUnconfirmedId(cluster.registry);
  if (firstId === undefined) return;
  if (supports(cluster.registry.level, 'recoveryConfirmation')) await cluster.propose({ type: 'confirmRecovery' });
  else await cluster.propose({ type: 'skipVolumeIds', lastForeignId: firstId + UNCONFIRMED_IDS });
}

/** Returns whether the confirmation resumes the schedule. */
export function awaitsConfirmation(registry: Registry, schedule: Schedule): boolean {
  if (openPromotionsOf(schedule).length > 0) return false;
  if (registry.collection().awaitsConfirmation !== undefined) return schedule.awaitsConfirmation === true;
  // The pause may also be an operator's, so the confirmation of such a schedule does not resume its pruning.
  return schedule.paused === true && isOfUnconfirmedRecovery(registry, schedule);
}

/** Also true for a backup schedule that an operator has paused. A run checks its target in any case. */
export function mustStayPaused(registry: Registry, schedule: Schedule): boolean {
  if (schedule.awaitsConfirmation && openPromotionsOf(schedule).length === 0) return true;
  return schedule.paused === true && schedule.target !== null && isOfUnconfirmedRecovery(registry, schedule);
}

function isOfUnconfirmedRecovery(registry: Registry, { pruningSuspended }: Schedule): boolean {
  return firstUnconfirmedId(registry) !== undefined && (registry.awaitsAdoption || pruningSuspended === true);
}

/** `subject` starts the message: "the standby". */
export const unconfirmedRecovery = (subject: string) =>
  new ArchipelagoError('conflict', `${subject} is paused, because the recovery of this cluster is not confirmed`, {
    hint: 'if this cluster replaces the original and is no rehearsal, run `archipelago backup confirm`',
  });
