/** The admin operation that empties the read caches of all nodes. */
import { randomInt } from 'node:crypto';
import type { AdminHandlers } from '../../api/handlers.ts';
import { requireFeature } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { MAX_DROP_ID } from '../../registry/index.ts';

export function cacheHandlers(cluster: ClusterAccess) {
  return {
    async dropCaches() {
      await cluster.barrier();
      requireFeature(cluster.registry.level, 'cacheStamps', 'dropping the caches without a restart');
      await cluster.propose({ type: 'dropCaches', dropId: randomInt(MAX_DROP_ID) });
      return { pending: await cluster.settle() };
    },
  } satisfies Partial<AdminHandlers>;
}
