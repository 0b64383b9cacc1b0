/** The read caches of the nodes. Their state is in the probes of the cluster status. */
import type { Operations } from './operation.ts';

export const cacheOperations = {
  dropCaches: {
    route: 'DELETE /v1/caches',
    summary: 'Empty the disk cache and the memory cache of every node',
    role: 'operator',
    response: (z) =>
      z.object({
        pending: z.array(z.string()).describe('nodes that did not confirm; each drops its caches when it returns'),
        undeleted: z
          .array(z.object({ node: z.string(), reason: z.string() }))
          .exactOptional()
          .describe('nodes whose disk may still have cached data; each keeps trying. Absent if there are none'),
      }),
  },
} as const satisfies Operations;
