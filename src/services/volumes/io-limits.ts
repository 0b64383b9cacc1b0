/** The handler for I/O limits. */
import type { AdminHandlers } from '../../api/handlers.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { proposeChange } from './changing.ts';
import { viewVolume } from './lists.ts';

export function ioLimitHandlers(cluster: ClusterAccess) {
  return {
    async limitVolume({ name, body: { iops = null, bandwidth = null, burstSeconds = null } }, { signal }) {
      const limit = { type: 'limit', iops, bandwidth, burstSeconds } as const;
      return viewVolume(
        cluster,
        await proposeChange(cluster, { volume: name, signal }, ({ id }) => ({ ...limit, id })),
      );
    },
  } satisfies Partial<AdminHandlers>;
}
