/** The handler for I/O limits. */
import type { AdminHandlers } from '../../../api/handlers.ts';
import type { ClusterAccess } from './cluster-access.ts';
import { viewVolume } from './volume-lists.ts';

export function ioLimitHandlers(cluster: ClusterAccess) {
  return {
    async limitVolume({ name, body: { iops = null, bandwidth = null, burstSeconds = null } }) {
      const { id } = await cluster.find(name);
      return viewVolume(cluster, await cluster.propose({ type: 'limit', id, iops, bandwidth, burstSeconds }));
    },
  } satisfies Partial<AdminHandlers>;
}
