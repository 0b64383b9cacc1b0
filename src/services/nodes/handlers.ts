/** The handlers for the cluster, its members and its invitations. */

import type { AdminHandlers } from '../../api/handlers.ts';
import { removalWarning } from '../../api/voters.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { Invitations } from '../../cluster/membership/invitations.ts';
import type { MemberOperations } from '../../cluster/membership/member-operations.ts';
import type { NodeKeys } from '../../daemon/node-keys.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { backupOf } from '../../recovery/registry-backup/backup.ts';
import { firstUnconfirmedId } from '../schedules/unconfirmed-recovery.ts';
import { summarize } from '../volumes/summary.ts';
import type { ClusterStatusOptions } from './cluster-status.ts';
import type { Diagnostics } from './diagnostics.ts';
import { drainHandlers } from './drain-handlers.ts';
import { hostHandlers } from './hosts.ts';
import { finishUpgrade } from './upgrade.ts';
import { surveyUpgrade, type UpgradeSources } from './upgrade-facts.ts';

export interface ClusterOptions extends ClusterStatusOptions, Omit<UpgradeSources, 'config'> {
  readonly invitations: Invitations;
  readonly members: MemberOperations;
  readonly diagnostics: Diagnostics;
  readonly keys?: NodeKeys | undefined;
}

export function clusterHandlers(cluster: ClusterAccess, options: ClusterOptions) {
  const { registry, clock } = cluster;
  const { config, raft, invitations, members, diagnostics } = options;
  const isEncrypted = () => keyFileOf(config.store) !== undefined;
  let survey: ReturnType<typeof surveyUpgrade> | null = null;
  return {
    clusterSummary: () => summarize(registry),
    identity: async () => ({
      name: cluster.node,
      clusterId: config.clusterId,
      level: registry.level,
      ...(isEncrypted() && { storeEncrypted: true }),
      firstUnconfirmedId: firstUnconfirmedId(registry),
    }),
    diagnostics: () => diagnostics.view(),
    async backup() {
      await cluster.barrier();
      return backupOf({ clusterId: config.clusterId, registry, raft, clock, keys: options.keys });
    },
    ...hostHandlers(cluster),
    ...drainHandlers(cluster),
    async removeNode({ node, query }) {
      const before = cluster.members().map((name) => ({ name, mayVote: registry.node(name)?.voter }));
      const warning = removalWarning(before, node);
      return { ...(await members.remove(node, query)), ...(warning !== null && { warnings: [warning] }) };
    },
    transferLeader: ({ body }) => members.transferLeader(body.to),
    upgradePlan() {
      // Concurrent requests share one survey, because any reader can start it.
      survey ??= surveyUpgrade(cluster, options).finally(() => (survey = null));
      return survey;
    },
    async finishUpgrade({ body }) {
      const { level, manyWriters, warnings } = await finishUpgrade(cluster, members, body, isEncrypted());
      return { level, ...(manyWriters.length > 0 && { manyWriters }), ...(warnings.length > 0 && { warnings }) };
    },
    invite: ({ body }) => invitations.invite(body),
    async listInvitations() {
      await cluster.barrier();
      return invitations.open();
    },
    revokeInvitation: ({ id }) => invitations.revoke(id),
  } satisfies Partial<AdminHandlers>;
}
