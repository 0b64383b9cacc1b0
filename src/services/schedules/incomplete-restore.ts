/** What a site restore has not returned exists only in backups, which new runs would displace. */
import { ArchipelagoError } from '../../base/index.ts';
import type { Registry, Schedule } from '../../registry/index.ts';

const hint = 'repeat `archipelago backup restore --all` until it succeeds, or give --i-accept-loss to `backup confirm`';

export const incompleteRestore = () =>
  new ArchipelagoError('conflict', 'the site restore is incomplete, and backup schedules could prune what it lacks', {
    hint,
  });

export const pruningAwaitsRestore = () =>
  new ArchipelagoError('conflict', 'nothing was pruned: a site restore is incomplete', { hint });

/** Whether the schedule must neither resume nor prune. */
export function awaitsRestore({ siteRestore: restore }: Registry, { target }: Schedule): boolean {
  return target !== null && restore !== null && !restore.isComplete && !restore.isConfirmed;
}
