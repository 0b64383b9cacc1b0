/** The reasons why a standby may lack writes although nothing has failed. Each command that relies on it shows them. */
import type { StandbySummary } from '../../api/standby.ts';
import { describeBehind } from '../../api/text/late-groups.ts';

export function sourceWarnings({ state, schedule, target, sourceClusterId, ...summary }: StandbySummary): string[] {
  if (state !== 'following' || !summary.lagging) return [];
  if (sourceClusterId === null)
    return [`${target} has no run of the schedule '${schedule}'; check that name, and run the schedule at the primary`];
  if (summary.appliedRunAt === null) return ['the standby has applied no whole run, so volumes may be missing'];
  if (summary.behind?.othersCurrent) return [describeBehind(summary.behind)];
  return [
    `the standby has applied no run since that of ${summary.appliedRunAt}, so later writes are missing; the ` +
      `schedule '${schedule}' may be paused, failing or renamed, or have another target than ${target}`,
  ];
}
