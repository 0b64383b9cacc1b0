/** The handler that merges the audit logs of all nodes. It needs no quorum. */
import type { AuditEntry } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { batchesOf, forEachBounded } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';

/** Each response can have a megabyte. */
const BATCH_NODES = 8;
const PARALLEL_BATCHES = 4;

export function auditHandlers(cluster: ClusterAccess) {
  return {
    async listAudit({ query: { limit } }) {
      let entries: AuditEntry[] = [];
      let suppressed = 0;
      const missing: string[] = [];
      await forEachBounded(batchesOf(cluster.members(), BATCH_NODES), PARALLEL_BATCHES, async (nodes) => {
        const parts = await cluster.tryNodes(nodes, 'audit', () => ({ limit }));
        missing.push(...nodes.filter((_, place) => parts[place] === null));
        entries = newestOfEachKind([...entries, ...parts.flatMap((part) => part?.entries ?? [])], limit);
        for (const part of parts) suppressed += part?.suppressed ?? 0;
      });
      return { entries, suppressed, missing: missing.sort() };
    },
  } satisfies Partial<AdminHandlers>;
}

/** Limits the kinds separately, so that refusals cannot displace changes. */
function newestOfEachKind(entries: AuditEntry[], limit: number): AuditEntry[] {
  const counts = { change: 0, refusal: 0 };
  return entries
    .sort((a, b) => (a.time === b.time ? 0 : a.time < b.time ? 1 : -1))
    .filter(({ kind }) => ++counts[kind] <= limit);
}
