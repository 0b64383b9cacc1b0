/**
 * Collects the statuses of the members, and decides which are up. A node that misses one call is down only if its lease
 * has expired, or if it also misses a longer call and has no contact with the leader. A voter that this node has no
 * link to is down in any case, because the two could not replace a failed leader.
 */
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { NodeStatus } from '../../cluster/protocol.ts';

const FIRST_CALL_MS = 1000;
/** Both calls together outlast the default lease and election timeout, and so all evidence from before a pause. */
const SECOND_CALL_MS = 2000;

/** What is known of a node that is up. */
export type Presence = Partial<NodeStatus> & { readonly slow?: true };

export interface PresenceOptions {
  readonly raft: { status(): { leader: string | null; voters: readonly string[] } };
  readonly links: Pick<ClusterLinks, 'isConnected'>;
}

/** Returns the members that are up. */
export async function gatherPresence(
  cluster: ClusterAccess,
  { raft, links }: PresenceOptions,
): Promise<Map<string, Presence>> {
  const self = cluster.node;
  const members = cluster.members();
  const { voters } = raft.status();
  const present = new Map<string, Presence>();
  const timedOut = new Set<string>();
  const call = async (nodes: readonly string[], timeoutMs: number) => {
    for (const [place, outcome] of (await cluster.atNodes(nodes, 'status', () => ({}), timeoutMs)).entries()) {
      if (!('error' in outcome)) present.set(nodes[place]!, outcome.value);
      else if (outcome.error.code === 'timeout') timedOut.add(nodes[place]!);
    }
  };
  const addReports = async (nodes: readonly string[], mark: Presence) => {
    if (nodes.length === 0) return;
    const reported = await cluster.reportedStatuses();
    for (const node of nodes) if (reported.has(node)) present.set(node, { ...reported.get(node), ...mark });
  };
  const isMissing = (node: string) => !present.has(node);
  const undecided = () => members.filter(isMissing).filter((node) => node === self || hasLease(node));
  const hasLease = (node: string) => cluster.registry.node(node)?.alive === true;

  // The voters are few, and decide the quorum. A learner is called only if the leader has no current report of it.
  const isAlwaysCalled = (node: string) => node === self || voters.includes(node);
  const learners = members.filter((node) => !isAlwaysCalled(node));
  await Promise.all([
    call(members.filter(isAlwaysCalled), FIRST_CALL_MS),
    addReports(learners, {}).then(() => call(learners.filter(isMissing), FIRST_CALL_MS)),
  ]);
  const late = undecided().filter((node) => timedOut.has(node));
  if (late.length > 0) await call(late, SECOND_CALL_MS);

  const { leader } = raft.status();
  const mayBeSlow = (node: string) => node === self || !voters.includes(node) || links.isConnected(node);
  if (leader !== null && present.has(leader)) await addReports(undecided().filter(mayBeSlow), { slow: true });
  else if (leader !== null && late.includes(leader) && links.isConnected(leader)) {
    // Only a running leader can have renewed this node's lease during both calls.
    const own = await cluster.tryNode(self, 'status', {});
    if (own?.lease) present.set(leader, { slow: true, lease: hasLease(leader) });
  }
  if (isMissing(self)) present.set(self, { slow: true, lease: hasLease(self) });
  return present;
}
