/** The health summary of `cluster status`: problems and their remedies, most severe first. */

import type { ClusterView, NodeView } from '../../api/admin.ts';
import { isStoreScarce, votersOf } from '../../api/health.ts';
import { majorityZone } from '../../api/zones.ts';
import { hostPaths, plural, serviceNodes, supports, unitOf } from '../../base/index.ts';
import { formatSize } from '../../terminal/sizes.ts';

/** More nodes with the same problem are only counted. */
const MAX_NAMED_NODES = 5;

/** Returns at least one line. `isService` means that systemd runs the local node, and so probably the others too. */
export function healthLines(view: ClusterView, isService = serviceNodes(hostPaths()).length > 0): string[] {
  // A node that has just joined has no cluster state, not even the voter list, until it receives the leader's log.
  if (votersOf(view).all === 0) {
    return [
      "THIS NODE IS STARTING: it has joined and is waiting for the leader's log. " +
        'Query another node for the cluster state.',
      '  If this persists, check that the other nodes can reach its address, and that it can reach the store.',
    ];
  }
  const lines = [
    ...quorumLines(view, isService),
    ...nodeLines(view),
    ...clientLines(view),
    ...storeLines(view),
    ...zoneLines(view),
    ...upgradeLines(view),
  ];
  if (lines.length > 0) return lines;
  const { up, spare } = votersOf(view);
  const next =
    spare === 0
      ? 'It is the only voter, so the cluster stops if it fails.'
      : `The cluster tolerates the failure of ${spare} of its ${up} voters.`;
  return [`Healthy: ${count(view.nodes.length, 'node')} up. ${next}`];
}

export function describeLostQuorum({ level }: ClusterView): string {
  return !supports(level, 'seals')
    ? 'Client I/O is blocked, and no volume can be created, changed or moved.'
    : 'No volume can be created, changed or moved, and none can fail over.';
}

function quorumLines(view: ClusterView, isService: boolean): string[] {
  if (view.quorum) return [];
  const { all, up, needed } = votersOf(view);
  if (up >= needed)
    return [
      `NO LEADER: ${supports(view.level, 'seals') ? 'failovers' : 'client I/O'} and all changes are blocked. ` +
        'An election normally takes seconds; if it takes longer, check the network between the nodes.',
    ];
  const down = view.nodes.filter((node) => node.role !== 'learner' && !node.up).map(({ name }) => name);
  const unit = unitOf(down.length === 1 ? down[0]! : 'NODE');
  const command = isService ? `systemctl start ${unit}, on its host` : 'archipelago node start --config FILE';
  return [
    `NO QUORUM: ${up} of ${count(all, 'voter')} up, and ${needed} are needed. ${describeLostQuorum(view)}`,
    `  Start ${down.join(' or ')}: ${command}`,
    '  Only if they are permanently lost: archipelago node recover --help',
  ];
}

function nodeLines(view: ClusterView): string[] {
  // The remedies below, invite and remove, need a quorum.
  if (!view.quorum) return [];
  const down = view.nodes.filter(({ up }) => !up);
  const { spare, all } = votersOf(view);
  const isLast = spare === 0 && all > 1;
  const unleased = view.nodes.filter(({ up, lease }) => up && !lease);
  const lines =
    unleased.length > MAX_NAMED_NODES
      ? [`${unleased.length} NODES HAVE NO LEASE and cannot open volumes. See their logs for the cause.`]
      : unleased.map(({ name }) => `${name} HAS NO LEASE and cannot open volumes. See its log for the cause.`);
  if (down.length === 0) return lines;
  const isMany = down.length > MAX_NAMED_NODES;
  const names = isMany ? `${down.length} NODES` : down.map(({ name }) => name).join(' and ');
  return [
    `${names} ${down.length === 1 ? 'IS' : 'ARE'} DOWN${isLast ? ', AND THE NEXT FAILURE STOPS THE CLUSTER' : ''}. ` +
      'Restart each failed node, or replace it if it is permanently lost:',
    '  archipelago cluster invite              join the replacement node first',
    ...(isMany ? [{ name: 'NODE' }] : down).map(({ name }) => `  archipelago cluster remove ${name}`),
    ...lines,
  ];
}

export function needsAttention(node: NodeView): boolean {
  return !node.up || !node.lease || isAtClientLimit(node);
}

function isAtClientLimit({ clients }: NodeView): boolean {
  return clients !== undefined && clients.attached >= clients.limit;
}

function clientLines({ nodes }: ClusterView): string[] {
  const full = nodes.filter(isAtClientLimit);
  const remedy = (whose: string) =>
    `Attach clients to other nodes, or raise ${whose} open file limit (LimitNOFILE, or ulimit -Hn).`;
  if (full.length > MAX_NAMED_NODES) return [`${full.length} NODES ARE AT THEIR CLIENT LIMITS. ${remedy('their')}`];
  return full.map(({ name }) => `${name} IS AT ITS CLIENT LIMIT. ${remedy('its')}`);
}

function storeLines({ store, trash }: ClusterView): string[] {
  if (store.silent)
    return ['THE STORE IS UNRESPONSIVE: client I/O is blocked. Running nodes still vote, but no node can start.'];
  const { availableBytes } = store;
  if (availableBytes === null || !isStoreScarce(store)) return [];
  return [
    `THE STORE IS ${availableBytes === 0 ? 'FULL' : `NEARLY FULL: ${formatSize(availableBytes)} left`}. ` +
      'Remove volumes and snapshots, then:',
    ...(trash === undefined ? [] : ['  archipelago trash empty']),
    '  archipelago gc run',
  ];
}

function zoneLines({ nodes }: ClusterView): string[] {
  const crowded = majorityZone(nodes);
  if (crowded === null) return [];
  return [
    `ZONE ${crowded.zone} HOLDS THE MAJORITY: it has ${crowded.votes} of ${crowded.all} votes, ` +
      'so the cluster stops if that zone fails.',
    '  Run nodes that may vote in at least three zones. The votes then spread automatically.',
  ];
}

function upgradeLines({ level, latestLevel }: ClusterView): string[] {
  return level < latestLevel ? ['The upgrade is not finished: archipelago cluster upgrade'] : [];
}

function count(number: number, what: string): string {
  return plural(number, `${what} is`, `${what}s are`);
}
