/** What a site restore has not returned exists only in backups, which new runs would displace. */
import { ArchipelagoError } from '../../base/index.ts';
import type { Registry, Schedule } from '../../registry/index.ts';

export const incompleteRestore = () =>
  new ArchipelagoError('conflict', 'the site restore is incomplete, and backup schedules could prune what it lacks', {
    hint: 'repeat `archipelago backup restore --all` until it succeeds, or give --i-accept-loss to `backup confirm`',
  });

export function refuseEarlyResume({ siteRestore: restore }: Registry, { paused, target }: Schedule): void {
  if (paused && target !== null && restore !== null && !restore.isComplete && !restore.isConfirmed)
    throw incompleteRestore();
}
