/** Shortens `cluster status` of a large cluster, so that the health summary stays on the screen. */
import type { NodeView } from '../../../api/admin.ts';
import type { AssessedCluster } from '../../../api/cluster.ts';
import { table } from '../../../terminal/output.ts';
import { clusterReport } from '../views.ts';

/** Clusters of released versions have at most this many nodes, and their output must not change. */
export const MAX_LISTED_NODES = 64;
const MAX_LISTED_LEARNERS = 10;

/** Lists a large cluster's voters, the first learners that a finding names, and the totals of each zone. */
export function briefClusterReport(view: AssessedCluster): string {
  const { nodes } = view;
  if (nodes.length <= MAX_LISTED_NODES) return clusterReport(view);
  const { voter = [], learner = [] } = Object.groupBy(nodes, ({ role }) => role);
  const named = view.health.findings.flatMap(({ affected }) => affected.filter(({ kind }) => kind === 'node'));
  const troubled = new Set(named.flatMap(({ name }) => learner.find((node) => node.name === name) ?? []));
  const listed = [...voter, ...[...troubled].slice(0, MAX_LISTED_LEARNERS)];
  const rest = `${nodes.length - listed.length} more learners: archipelago cluster status --all`;
  return `${clusterReport(view, listed)}\n${rest}\n\n${zoneTable(nodes)}`;
}

function zoneTable(nodes: readonly NodeView[]): string {
  const figures: Record<string, (node: NodeView) => number> = {
    NODES: () => 1,
    UP: ({ up }) => Number(up),
    VOTERS: ({ role }) => Number(role === 'voter'),
    VOLUMES: ({ volumes }) => volumes,
    CLIENTS: ({ clients }) => clients?.attached ?? 0,
  };
  const zones = Map.groupBy(nodes, ({ zone }) => zone ?? '-');
  const totalsOf = (members: readonly NodeView[]) =>
    Object.values(figures).map((figure) => String(members.reduce((sum, node) => sum + figure(node), 0)));
  const rows = [...zones.keys()].sort().map((zone) => [zone, ...totalsOf(zones.get(zone)!)]);
  return table(['ZONE', ...Object.keys(figures)], rows, Object.keys(figures));
}
