/**
 * A recovered cluster may be a copy of one that is still in service, with the same id, schedules and targets. Its
 * schedules and its standby therefore wait until an operator confirms that it has replaced the original.
 */
import { ArchipelagoError, supports } from '../../base/index.ts';
import { openPromotionsOf, type Registry, type Schedule } from '../../registry/index.ts';

export function awaitsConfirmation({ level, awaitsAdoption }: Registry, schedule: Schedule): boolean {
  if (openPromotionsOf(schedule).length > 0) return false;
  if (supports(level, 'recoveryConfirmation')) return schedule.awaitsConfirmation === true;
  // The pause may also be an operator's, so the confirmation of such a schedule does not resume its pruning.
  return schedule.paused === true && (awaitsAdoption || schedule.pruningSuspended === true);
}

/** `subject` starts the message: "the standby". */
export const unconfirmedRecovery = (subject: string) =>
  new ArchipelagoError('conflict', `${subject} is paused, because the recovery of this cluster is not confirmed`, {
    hint: 'if this cluster replaces the original and is no rehearsal, run `archipelago backup confirm`',
  });
