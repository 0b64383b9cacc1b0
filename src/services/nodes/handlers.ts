/** The handlers for the cluster, its members and its invitations. */

import type { ClusterView, NodeView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { type JobControl, startJob } from '../../api/job.ts';
import { majorityZone } from '../../api/zones.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { Invitations } from '../../cluster/membership/invitations.ts';
import type { MemberOperations } from '../../cluster/membership/member-operations.ts';
import { addressedTo } from '../../cluster/node-handlers.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { runTask } from '../../daemon/tasks.ts';
import type { RaftNode } from '../../raft/index.ts';
import { backupOf } from '../../recovery/registry-backup/backup.ts';
import { LATEST_LEVEL } from '../../registry/index.ts';
import { trashView } from '../trash/handlers.ts';
import { summarize } from '../volumes/summary.ts';
import type { Diagnostics } from './diagnostics.ts';
import { drainCompletely } from './drain.ts';

export interface ClusterOptions {
  readonly config: NodeConfig;
  readonly raft: RaftNode;
  readonly links: Pick<ClusterLinks, 'member' | 'isConnected'>;
  readonly invitations: Invitations;
  readonly members: MemberOperations;
  readonly diagnostics: Diagnostics;
}

export function clusterHandlers(cluster: ClusterAccess, options: ClusterOptions) {
  const { registry, clock } = cluster;
  const { config, raft, invitations, members, diagnostics } = options;
  return {
    clusterStatus: () => clusterStatus(cluster, options),
    clusterSummary: () => summarize(registry),
    identity: async () => ({ name: cluster.node, clusterId: config.clusterId }),
    diagnostics: () => diagnostics.view(),
    async backup() {
      await cluster.barrier();
      return backupOf({ clusterId: config.clusterId, registry, raft, clock });
    },
    drainNode({ body }) {
      const node = body.node ?? cluster.node;
      return startJob('drain', node, (job) => drainCompletely((before) => drainBatch(cluster, node, job, before), job));
    },
    removeNode: ({ node, query }) => members.remove(node, query),
    transferLeader: ({ body }) => members.transferLeader(body.to),
    finishUpgrade: () => members.finishUpgrade(),
    invite: ({ body }) => invitations.invite(body),
    async listInvitations() {
      await cluster.barrier();
      return invitations.open();
    },
    revokeInvitation: ({ id }) => invitations.revoke(id),
  } satisfies Partial<AdminHandlers>;
}

async function clusterStatus(cluster: ClusterAccess, { config, raft, links }: ClusterOptions): Promise<ClusterView> {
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

async function drainBatch(cluster: ClusterAccess, node: string, job: JobControl, before: number) {
  // A node must be able to drain itself without a quorum.
  if (node !== cluster.node) await cluster.barrier();
  const addressed = node === cluster.node ? {} : addressedTo(cluster.registry, node);
  return runTask(job, {
    clock: cluster.clock,
    start: (task) => cluster.atNode(node, 'drain', { ...task, ...addressed }, undefined, job.signal),
    status: (query) => cluster.atNode(node, 'drainTask', query),
    toJobProgress: ({ done, total, unit }) => ({ done: before + done, total: before + total!, unit }),
  });
}
