/** Chooses the cluster that a standby follows. Each site of a pair has its own schedule in the target. */
import type { RunView } from '../../api/backups/site.ts';
import { ArchipelagoError } from '../../base/index.ts';

/** Returns null if no other cluster has a run of the schedule. `wanted` is the start of a cluster id. */
export function chooseCluster(
  runs: readonly RunView[],
  schedule: string,
  ownClusterId: string,
  wanted = '',
): string | null {
  const ofSchedule = runs.filter((run) => run.schedule?.name === schedule && run.clusterId !== ownClusterId);
  const newest = new Map(
    ofSchedule.filter(({ clusterId }) => clusterId.startsWith(wanted)).map((run) => [run.clusterId, run]),
  );
  if (newest.size <= 1) return newest.keys().next().value ?? null;
  const choices = Array.from(newest, ([id, { startedAt }]) => `${id} (last run at ${startedAt})`);
  throw new ArchipelagoError(
    'invalid-argument',
    `several clusters have a schedule '${schedule}': ${choices.join(', ')}`,
    {
      hint: 'choose one with `archipelago standby follow --cluster ID`',
    },
  );
}
