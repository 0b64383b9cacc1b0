/** Builds the cluster status from the statuses of the members. It needs no quorum. */

import type { ClusterView, NodeView } from '../../api/admin.ts';
import { majorityZone } from '../../api/zones.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RaftNode } from '../../raft/index.ts';
import { LATEST_LEVEL } from '../../registry/index.ts';
import { trashView } from '../trash/handlers.ts';

export interface ClusterStatusOptions {
  readonly config: NodeConfig;
  readonly raft: RaftNode;
  readonly links: Pick<ClusterLinks, 'member' | 'isConnected'>;
}

export async function clusterStatus(
  cluster: ClusterAccess,
  { config, raft, links }: ClusterStatusOptions,
): Promise<ClusterView> {
  const { registry } = cluster;
  const { leader, term, voters } = raft.status();
  // Looked up first, because a member may leave while the requests are in flight.
  const members = cluster.members().map((name) => links.member(name));
  const { statuses, reported } = await gatherStatuses(cluster, voters);
  const { volumes, snapshots } = registry.indexes.totals();
  const nodes = members.map(({ name, peerId }): NodeView => {
    const status = statuses.has(name) ? statuses.get(name)! : (reported.get(name) ?? null);
    const { zone, voter } = registry.node(name) ?? {};
    return {
      name,
      peerId,
      role: voters.includes(name) ? 'voter' : 'learner',
      ...(zone !== undefined && { zone }),
      ...(voter === false && { mayVote: voter }),
      up: status !== null,
      ...(status?.drained && { drained: status.drained }),
      lease: status?.lease ?? false,
      volumes: registry.volumeCountOf(name),
      version: status?.version ?? registry.node(name)?.version ?? '',
      pids: { control: status?.control ?? null, data: status?.data ?? [] },
      ...(status?.clients && { clients: status.clients }),
    };
  });
  const unknownStore = { kind: config.store.kind, location: '', usedBytes: 0, availableBytes: null };
  const store = statuses.get(cluster.node)?.store ?? unknownStore;
  const trash = trashView(registry);
  const crowded = majorityZone(nodes);
  const copyBehindMs = statuses.get(leader ?? '')?.store?.copyBehindMs;
  return {
    leader,
    term,
    // A learner has no election timeout, so it keeps reporting a leader that has failed.
    quorum: leader !== null && (leader === cluster.node || links.isConnected(leader)),
    nodes,
    ...(crowded && { majorityZone: crowded }),
    level: registry.level,
    latestLevel: LATEST_LEVEL,
    volumes: volumes + snapshots,
    snapshots,
    ...((trash.retentionMs > 0 || trash.entries > 0) && { trash }),
    store: {
      ...store,
      ...(store.location === '' && { unknown: true }),
      ...(copyBehindMs !== undefined && { copyBehindMs }),
    },
  };
}

/**
 * Calls this node and the voters, which are few and decide the quorum. Of the learners, it calls only those that have
 * no current report at the leader.
 */
async function gatherStatuses(cluster: ClusterAccess, voters: readonly string[]) {
  const members = cluster.members();
  const call = async (nodes: readonly string[]) => {
    const statuses = await cluster.tryNodes(nodes, 'status', () => ({}));
    return nodes.map((node, place) => [node, statuses[place] ?? null] as const);
  };
  const isAlwaysCalled = (node: string) => node === cluster.node || voters.includes(node);
  const learners = members.filter((node) => !isAlwaysCalled(node));
  const first = call(members.filter(isAlwaysCalled));
  const reported = learners.length === 0 ? new Map<string, never>() : await cluster.reportedStatuses();
  const others = await call(learners.filter((node) => !reported.has(node)));
  return { statuses: new Map([...(await first), ...others]), reported };
}
