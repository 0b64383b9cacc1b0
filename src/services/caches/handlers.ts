/** The admin operation that empties the read caches of all nodes. */
import { randomInt } from 'node:crypto';
import type { AdminHandlers } from '../../api/handlers.ts';
import { pause } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { MAX_DROP_ID } from '../../registry/index.ts';

const DELETION_WAIT_MS = 5000;
const POLL_MS = 50;

export function cacheHandlers(cluster: ClusterAccess) {
  return {
    async dropCaches() {
      await cluster.propose({ type: 'dropCaches', dropId: randomInt(MAX_DROP_ID) });
      const pending = await cluster.settle();
      const undeleted = await awaitDeletions(
        cluster,
        cluster.members().filter((node) => !pending.includes(node)),
      );
      return { pending, ...(undeleted.length > 0 && { undeleted }) };
    },
  } satisfies Partial<AdminHandlers>;
}

/** Returns the nodes that have not deleted their files in time. */
async function awaitDeletions(cluster: ClusterAccess, nodes: readonly string[]) {
  const deadlineMs = cluster.clock.nowMs() + DELETION_WAIT_MS;
  for (let left = nodes; ; await pause(cluster.clock, POLL_MS)) {
    const outcomes = await cluster.atNodes(left, 'load', () => ({ limit: 1, order: 'iops' as const }));
    const undeleted = left.flatMap((node, place) => {
      const outcome = outcomes[place]!;
      if ('error' in outcome) return { node, reason: 'it does not respond' };
      const cache = 'diskCache' in outcome.value ? outcome.value.diskCache : undefined;
      return cache?.hasDroppedFiles ? { node, reason: cache.error ?? 'it is still deleting' } : [];
    });
    if (undeleted.length === 0 || cluster.clock.nowMs() >= deadlineMs) return undeleted;
    left = undeleted.map(({ node }) => node);
  }
}
