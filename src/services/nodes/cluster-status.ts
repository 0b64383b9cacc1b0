/** Builds the cluster status from the statuses of the members. It needs no quorum. */

import type { ClusterView, NodeView } from '../../api/admin.ts';
import { isUsageUnknown } from '../../api/health/health.ts';
import { majorityZone } from '../../api/zones.ts';
import { tcpAddress } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import { isAtFloor, olderMembers } from '../../cluster/membership/floor.ts';
import { endpointOf } from '../../daemon/announced.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RaftNode } from '../../raft/index.ts';
import { LATEST_LEVEL } from '../../registry/index.ts';
import { objectIndexState } from '../probes/index-state.ts';
import { trashView } from '../trash/handlers.ts';
import { gatherPresence } from './presence.ts';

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
  // Looked up first, because a member may leave while the requests are in flight.
  const members = cluster.members().map((name) => links.member(name));
  const statuses = await gatherPresence(cluster, { raft, links });
  const { leader, term, voters } = raft.status();
  const { volumes, snapshots } = registry.indexes.totals();
  const nodes = members.map(({ name, peerId, controlAddresses }): NodeView => {
    const status = statuses.get(name) ?? null;
    const host = status?.host ?? registry.node(name)?.host;
    const endpoint = endpointOf(registry.node(name)?.controlAddresses ?? controlAddresses);
    const { zone, voter, drained: recorded } = registry.node(name) ?? {};
    // A plain drain ends with the node's process, and may not be published yet.
    const drained = recorded === 'maintenance' ? recorded : status && (recorded ?? status.drained);
    return {
      name,
      peerId,
      role: voters.includes(name) ? 'voter' : 'learner',
      ...(zone !== undefined && { zone }),
      ...(voter === false && { mayVote: voter }),
      ...(host !== undefined && { host }),
      ...(endpoint && { address: tcpAddress(endpoint.host, endpoint.port) }),
      up: status !== null,
      ...(status?.slow && { slow: true }),
      ...(drained && { drained }),
      lease: status?.lease ?? false,
      volumes: registry.volumeCountOf(name),
      version: status?.version ?? registry.node(name)?.version ?? '',
      pids: { control: status?.control ?? null, data: status?.data ?? [] },
      ...(status?.clients && { clients: status.clients }),
      ...(status?.probes && { probes: status.probes }),
    };
  });
  const unknownStore = { kind: config.store.kind, location: '', usedBytes: 0, availableBytes: null };
  const store = statuses.get(cluster.node)?.store ?? unknownStore;
  const trash = trashView(registry);
  const crowded = majorityZone(nodes);
  const copyBehindMs = statuses.get(leader ?? '')?.store?.copyBehindMs;
  // A learner has no election timeout, so it keeps reporting a leader that has failed.
  const quorum = leader !== null && (leader === cluster.node || links.isConnected(leader));
  // The raise depends on the versions in the registry, which a starting member has yet to update.
  const waitsFor = isAtFloor(registry)
    ? []
    : olderMembers(registry.nodes()).filter(({ name }) => name !== cluster.node);
  return {
    leader,
    term,
    quorum,
    nodes,
    ...(crowded && { majorityZone: crowded }),
    level: registry.level,
    latestLevel: LATEST_LEVEL,
    ...(waitsFor.length > 0 && { waitsFor }),
    volumes: volumes + snapshots,
    snapshots,
    objectIndex: objectIndexState(registry.table(), nodes, quorum),
    ...((trash.retentionMs > 0 || trash.entries > 0) && { trash }),
    store: {
      ...store,
      ...(isUsageUnknown(store) && { unknown: true }),
      ...(copyBehindMs !== undefined && { copyBehindMs }),
    },
  };
}
