/** The handlers for the health assessment and its mutes. */
import type { AdminHandlers } from '../../api/handlers.ts';
import { findProblems } from '../../api/health/assessment.ts';
import { isHealthCode } from '../../api/health/codes.ts';
import { ArchipelagoError, requireFeature } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { HealthMonitor } from './monitor.ts';
import { isUnexpired, muteOf } from './mutes.ts';

const hint = 'list the findings and their codes with `archipelago health`';

export function healthHandlers(cluster: ClusterAccess, monitor: HealthMonitor) {
  const { registry, clock } = cluster;
  const admit = async (code: string) => {
    if (!isHealthCode(code))
      throw new ArchipelagoError('invalid-argument', `'${code}' is not the code of a finding`, { hint });
    await cluster.barrier();
    requireFeature(registry.level, 'healthMutes', 'a mute');
  };
  return {
    clusterStatus: () => monitor.status(),
    health: async () => (await monitor.status()).health,
    async muteFinding({ code, body }) {
      await admit(code);
      const problem = findProblems(await monitor.facts()).find((each) => each.code === code);
      if (problem === undefined)
        throw new ArchipelagoError('conflict', `the cluster has no finding '${code}' to mute`, { hint });
      const mutedUntil = new Date(clock.wallMs() + body.durationMs).toISOString();
      await cluster.propose({ type: 'muteFinding', mute: muteOf(problem, mutedUntil) });
      return { code, mutedUntil };
    },
    async unmuteFinding({ code }) {
      await admit(code);
      const removed = await cluster.propose({ type: 'unmuteFinding', code });
      return { code, wasMuted: removed !== null && isUnexpired(removed, clock.wallMs()) };
    },
  } satisfies Partial<AdminHandlers>;
}
