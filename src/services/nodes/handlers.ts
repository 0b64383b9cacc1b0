/** The handlers for the cluster, its members and its invitations. */

import type { AdminHandlers } from '../../api/handlers.ts';
import { type JobControl, startJob } from '../../api/job.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { Invitations } from '../../cluster/membership/invitations.ts';
import type { MemberOperations } from '../../cluster/membership/member-operations.ts';
import { addressedTo } from '../../cluster/node-handlers.ts';
import { runTask } from '../../daemon/tasks.ts';
import { backupOf } from '../../recovery/registry-backup/backup.ts';
import { summarize } from '../volumes/summary.ts';
import type { ClusterStatusOptions } from './cluster-status.ts';
import type { Diagnostics } from './diagnostics.ts';
import { drainCompletely } from './drain.ts';

export interface ClusterOptions extends ClusterStatusOptions {
  readonly invitations: Invitations;
  readonly members: MemberOperations;
  readonly diagnostics: Diagnostics;
}

export function clusterHandlers(cluster: ClusterAccess, options: ClusterOptions) {
  const { registry, clock } = cluster;
  const { config, raft, invitations, members, diagnostics } = options;
  return {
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
