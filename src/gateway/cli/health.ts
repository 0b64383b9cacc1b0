/** What is wrong with a cluster and what to type about it, the worst first. */

import type { ClusterView } from '../../api/admin.ts';
import { hostPaths, serviceNodes, unitOf } from '../../base/index.ts';
import { formatSize } from '../../terminal/sizes.ts';

/** Of the store, below which it is said. */
const SCARCE_PART = 0.15;

/** At least one line. `isService`: systemd runs the node of this host, and so probably the others. */
export function healthLines(view: ClusterView, isService = serviceNodes(hostPaths()).length > 0): string[] {
  // A node that has joined gets the list of voters with the leader's log, and knows nothing about the cluster before.
  if (votersOf(view).all === 0) {
    return [
      'THIS NODE IS STARTING: it has joined, and waits for the log from the leader. Another node reports the state of the cluster.',
      '  If this lasts, check that the other nodes can reach its address, and that it can reach the store.',
    ];
  }
  const lines = [
    ...quorumLines(view, isService),
    ...nodeLines(view),
    ...clientLines(view),
    ...storeLines(view),
    ...upgradeLines(view),
  ];
  if (lines.length > 0) return lines;
  const { up, spare } = votersOf(view);
  const next =
    spare === 0
      ? 'It is the only one that votes, so the cluster stops with it.'
      : `${spare} of the ${up} that vote may fail.`;
  return [`All is well: ${count(view.nodes.length, 'node')} up. ${next}`];
}

export function votersOf({ nodes }: ClusterView) {
  const voters = nodes.filter(({ role }) => role !== 'learner');
  const up = voters.filter((node) => node.up).length;
  const needed = Math.floor(voters.length / 2) + 1;
  return { all: voters.length, up, needed, spare: up - needed };
}

function quorumLines(view: ClusterView, isService: boolean): string[] {
  if (view.quorum) return [];
  const { all, up, needed } = votersOf(view);
  if (up >= needed)
    return [
      'NO LEADER: clients wait, and so does every change. One is elected within seconds; if not, look at the links between the nodes.',
    ];
  const down = view.nodes.filter((node) => node.role !== 'learner' && !node.up).map(({ name }) => name);
  return [
    `NO QUORUM: ${up} of ${count(all, 'voter')} up, and ${needed} are needed. Clients wait, and no volume can be made, changed or moved.`,
    `  Start ${down.join(' or ')}: ${isService ? `systemctl start ${unitOf(down.length === 1 ? down[0]! : 'NODE')}, on its host` : 'archipelago node start --config FILE'}`,
    '  Only if they are gone for good: archipelago node recover --help',
  ];
}

function nodeLines(view: ClusterView): string[] {
  // Nobody can be removed or invited then.
  if (!view.quorum) return [];
  const down = view.nodes.filter(({ up }) => !up);
  const { spare, all } = votersOf(view);
  const isLast = spare === 0 && all > 1;
  const lines = view.nodes
    .filter(({ up, lease }) => up && !lease)
    .map(({ name }) => `${name} SERVES NOBODY: it has no lease. Its log says why.`);
  if (down.length === 0) return lines;
  const names = down.map(({ name }) => name).join(' and ');
  return [
    `${names} ${down.length === 1 ? 'IS' : 'ARE'} DOWN${isLast ? ', AND THE NEXT FAILURE STOPS THE CLUSTER' : ''}. Start what can be started; for what is gone for good:`,
    '  archipelago cluster invite              and let a new node join first',
    ...down.map(({ name }) => `  archipelago cluster remove ${name}`),
    ...lines,
  ];
}

function clientLines({ nodes }: ClusterView): string[] {
  const full = nodes.filter(({ clients }) => clients !== undefined && clients.attached >= clients.limit);
  return full.map(
    ({ name }) =>
      `${name} TAKES NO MORE CLIENTS. Attach some elsewhere, or raise its limit of open files: LimitNOFILE, or ulimit -Hn.`,
  );
}

export function isStoreScarce({
  usedBytes,
  availableBytes,
}: Pick<ClusterView['store'], 'usedBytes' | 'availableBytes'>): boolean {
  return (
    availableBytes !== null && (availableBytes === 0 || availableBytes < SCARCE_PART * (usedBytes + availableBytes))
  );
}

function storeLines({ store }: ClusterView): string[] {
  if (store.silent)
    return ['THE STORE DOES NOT ANSWER: clients wait. Nodes that run go on voting, and none can be started.'];
  const { availableBytes } = store;
  if (availableBytes === null || !isStoreScarce(store)) return [];
  return [
    `THE STORE IS ${availableBytes === 0 ? 'FULL' : `NEARLY FULL: ${formatSize(availableBytes)} left`}. Remove volumes and snapshots, then:`,
    '  archipelago gc run',
  ];
}

function upgradeLines({ level, latestLevel }: ClusterView): string[] {
  return level < latestLevel ? ['The upgrade is not finished: archipelago cluster upgrade'] : [];
}

function count(number: number, what: string): string {
  return number === 1 ? `1 ${what} is` : `${number} ${what}s are`;
}
