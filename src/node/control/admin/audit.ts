/** The handler that merges the audit logs of all nodes. It needs no quorum. */
import type { AuditEntry } from '../../../api/admin.ts';
import type { AdminHandlers } from '../../../api/handlers.ts';
import { forEachBounded } from '../../../base/index.ts';
import { NODE_METHODS } from '../../protocol.ts';
import type { ClusterAccess } from './cluster-access.ts';

/** Each response can have a megabyte. */
const PARALLEL_NODES = 32;

export function auditHandlers(cluster: ClusterAccess) {
  return {
    async listAudit({ query: { limit } }) {
      let entries: AuditEntry[] = [];
      let suppressed = 0;
      const missing: string[] = [];
      const reachesOthers = cluster.registry.level >= NODE_METHODS.audit.level!;
      await forEachBounded(cluster.members(), PARALLEL_NODES, async (node) => {
        const part = reachesOthers || node === cluster.node ? await cluster.tryNode(node, 'audit', { limit }) : null;
        if (part === null) return void missing.push(node);
        entries = newestOfEachKind([...entries, ...part.entries], limit);
        suppressed += part.suppressed;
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
