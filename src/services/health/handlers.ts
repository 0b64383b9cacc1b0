/** The handlers for the health assessment and its mutes. */
import type { AdminHandlers } from '../../api/handlers.ts';
import { findProblems } from '../../api/health/assessment.ts';
import { isHealthCode } from '../../api/health/codes.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { HealthMonitor } from './monitor.ts';
import { isUnexpired, muteOf } from './mutes.ts';

const hint = 'list the findings and their codes with `archipelago health`';

export function healthHandlers(cluster: ClusterAccess, monitor: HealthMonitor) {
  const { clock } = cluster;
  return {
    clusterStatus: () => monitor.status(),
    health: async () => (await monitor.status()).health,
    async muteFinding({ code, body }) {
      checkCode(code);
      // The findings must include the latest changes.
      await cluster.barrier();
      const problem = findProblems(await monitor.facts()).find((each) => each.code === code);
      if (problem === undefined)
        throw new ArchipelagoError('conflict', `the cluster has no finding '${code}' to mute`, { hint });
      const mutedUntil = new Date(clock.wallMs() + body.durationMs).toISOString();
      await cluster.propose({ type: 'muteFinding', mute: muteOf(problem, mutedUntil) });
      return { code, mutedUntil };
    },
    async unmuteFinding({ code }) {
      checkCode(code);
      const removed = await cluster.propose({ type: 'unmuteFinding', code });
      return { code, wasMuted: removed !== null && isUnexpired(removed, clock.wallMs()) };
    },
  } satisfies Partial<AdminHandlers>;
}

function checkCode(code: string): void {
  if (!isHealthCode(code))
    throw new ArchipelagoError('invalid-argument', `'${code}' is not the code of a finding`, { hint });
}
