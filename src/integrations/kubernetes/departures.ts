/**
 * Removes the members whose hosts have left Kubernetes.
 *
 * - A member is *managed* if the chart has named it (member-names.ts).
 * - It is *superseded* if another member of its host has a lease. A host has one state directory, so that of a
 *   superseded member is gone.
 * - It has *departed* if it is managed, has neither a vote nor a lease, and is superseded or has no Node object.
 *
 * Invariant: only departed members are removed. A host that is merely unreachable keeps its Node, and so its member. A
 * lost voter departs only after Raft has given its vote to another member. Several controllers may run this at once.
 */
import type { NodeView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, type Log } from '../../base/index.ts';
import type { KubernetesApi } from './api.ts';
import { stemOfHost, stemOfMember } from './member-names.ts';

export interface DepartureOptions {
  readonly api: AdminRequest;
  readonly kubernetes: Pick<KubernetesApi, 'nodeNames'>;
  readonly log: Log;
}

export async function removeDeparted(options: DepartureOptions): Promise<void> {
  const { api, log } = options;
  for (const node of await findDeparted(options)) {
    try {
      await api('removeNode', { node, query: { force: true } });
      log.info({ member: node }, 'removed a member whose host has left Kubernetes or has a new member');
    } catch (error) {
      const { code, message } = ArchipelagoError.from(error, 'removing a member');
      // Another controller may have been faster.
      if (code !== 'not-found') log.warn({ member: node, error: message }, 'cannot remove a departed member yet');
    }
  }
}

async function findDeparted({ api, kubernetes }: DepartureOptions): Promise<string[]> {
  const { quorum, nodes } = await api('clusterStatus');
  const down = nodes.filter(isDownLearner).filter(({ name }) => stemOfMember(name) !== null);
  if (!quorum || down.length === 0) return [];
  // Listed after the members, so that the Node of a host that has just joined is included.
  const hosts = new Set<string | null>((await kubernetes.nodeNames()).map(stemOfHost));
  const served = new Set(nodes.filter(({ lease }) => lease).map(({ name }) => stemOfMember(name)));
  if (!hosts.has(stemOfMember((await api('identity')).name)))
    throw new ArchipelagoError('conflict', "Kubernetes does not list this controller's own Node");
  return down
    .map(({ name }) => name)
    .filter((name) => served.has(stemOfMember(name)) || !hosts.has(stemOfMember(name)));
}

const isDownLearner = ({ role, up, lease }: NodeView) => role === 'learner' && !up && !lease;
