/** The health of the cluster in one sentence, with the next step for each problem. It needs no browser. */

import type { ClusterView, NodeView, ScrubView, SummaryView } from '../../../api/admin.ts';
import { isStoreScarce, votersOf } from '../../../api/health.ts';
import type { FEATURES } from '../../../base/index.ts';
import { formatBytes, formatList, plural } from './format.ts';

/** Below this feature level, an owner stops serving when its lease expires. A browser cannot load `base`. */
const SEAL_LEVEL: typeof FEATURES.seals = 4;
/** The registry never forgets lost writes, so they count as a problem for a limited time. */
const LOST_WRITES_MS = 24 * 3_600_000;

export interface Finding {
  tone: 'good' | 'warning' | 'danger' | 'neutral';
  /** The state in a few words. `detail` completes the sentence. */
  title: string;
  detail: string;
  step?: string;
  command?: string;
  link?: { text: string; href: string };
}

export interface HealthInput {
  connection: 'connecting' | 'live' | 'cut';
  /** The node cannot confirm its state with a quorum. */
  isLagging: boolean;
  cluster: ClusterView | null;
  /** Each is undefined while it loads, and null if it cannot be loaded. */
  scrub: ScrubView | null | undefined;
  summary: SummaryView | null | undefined;
  nowMs: number;
}

/** Returns at least one finding, the most severe first. */
export function assessHealth(input: HealthInput): [Finding, ...Finding[]] {
  const { connection, cluster, scrub, summary } = input;
  if (connection === 'cut') return [DISCONNECTED];
  if (connection === 'connecting' || cluster === null) return [CHECKING];
  if (votersOf(cluster).all === 0) return [STARTING];
  const findings = [
    quorumFinding(cluster, input.isLagging),
    storeFinding(cluster.store),
    scrub && damageFinding(scrub),
    ...(summary ? volumeFindings(summary, input.nowMs) : []),
    // The remedies of these need a quorum.
    ...(cluster.quorum ? [...nodeFindings(cluster), zoneFinding(cluster), upgradeFinding(cluster)] : []),
  ].filter((finding) => finding != null);
  const [first, ...others] = findings.toSorted((a, b) => Number(b.tone === 'danger') - Number(a.tone === 'danger'));
  if (first !== undefined) return [first, ...others];
  if (scrub === undefined || summary === undefined) return [CHECKING];
  const up = cluster.nodes.length === 1 ? 'the node is up' : `all ${cluster.nodes.length} nodes are up`;
  return [{ tone: 'good', title: 'Healthy', detail: `${up}, and ${tolerance(cluster)}.` }];
}

const CHECKING: Finding = { tone: 'neutral', title: 'Checking', detail: 'waiting for the status of the cluster.' };

const DISCONNECTED: Finding = {
  tone: 'neutral',
  title: 'Health unknown',
  detail: 'this page has no connection to the cluster.',
  step: 'It reconnects automatically. If that takes long, check the cluster from one of its hosts:',
  command: 'archipelago cluster status',
};

const STARTING: Finding = {
  tone: 'warning',
  title: 'This node is starting',
  detail: "it has joined, and is waiting for the leader's log.",
  step: 'If this persists, check that the other nodes can reach its address, and that it can reach the store.',
};

const NODES_LINK = { text: 'Show the nodes', href: '#/nodes' };

export function zoneFinding({ majorityZone: crowded }: ClusterView): Finding | null {
  if (crowded === undefined) return null;
  return {
    tone: 'warning',
    title: `Zone ${crowded.zone} holds the majority`,
    detail: `it has ${crowded.votes} of ${crowded.all} votes, so the cluster stops if that zone fails.`,
    step: 'Run nodes that may vote in at least three zones. The votes then spread automatically.',
  };
}

function tolerance(cluster: ClusterView): string {
  const { all, down, spare } = votersOf(cluster);
  const kind = all === cluster.nodes.length ? 'node' : 'voter';
  if (cluster.nodes.length === 1) return 'the cluster stops if it fails';
  if (spare <= 0) return `the cluster stops if ${down.length > 0 ? 'another' : 'a'} ${kind} fails`;
  return down.length > 0 ? `${plural(spare, `more ${kind}`)} may fail` : `${plural(spare, kind)} may fail`;
}

const names = (nodes: readonly NodeView[]) => formatList(nodes.map(({ name }) => name));

function quorumFinding(cluster: ClusterView, isLagging: boolean): Finding | null {
  if (cluster.quorum && !isLagging) return null;
  const { all, down, needed, spare } = votersOf(cluster);
  const blocked = `${cluster.level < SEAL_LEVEL ? 'client I/O' : 'failovers'} and all changes`;
  if (spare >= 0) {
    return {
      tone: 'danger',
      title: cluster.quorum ? 'The leader does not respond' : 'No leader',
      detail: `${blocked} wait for an election.`,
      step: 'An election normally takes seconds. If it takes longer, check the network between the nodes.',
      command: 'archipelago doctor',
    };
  }
  const up = `${all - down.length} of ${all} voters ${all - down.length === 1 ? 'is' : 'are'}`;
  return {
    tone: 'danger',
    title: 'No quorum',
    detail: `${up} up and ${needed} are needed, so ${blocked} are blocked.`,
    step: `Start ${names(down)}, or repair the network. Only if they are permanently lost, read:`,
    command: 'archipelago node recover --help',
  };
}

function storeFinding(store: ClusterView['store']): Finding | null {
  if (store.silent) {
    return {
      tone: 'danger',
      title: 'The store is unresponsive',
      detail: 'client I/O is blocked, and no node can start.',
      step: 'Check the store with its own tools. No restart is needed when it is back.',
    };
  }
  if (!isStoreScarce(store)) return null;
  const remedy = {
    step: 'Enlarge the store, or remove volumes and snapshots, empty the trash and then run garbage collection.',
    link: { text: 'Show what uses the space', href: '#/space' },
  };
  return store.availableBytes === 0
    ? { tone: 'danger', title: 'The store is full', detail: 'writes that need space fail.', ...remedy }
    : {
        tone: 'warning',
        title: 'The store is nearly full',
        detail: `${formatBytes(store.availableBytes)} is left.`,
        ...remedy,
      };
}

function damageFinding({ running, last }: ScrubView): Finding | null {
  const count = Math.max(running?.damagedCount ?? 0, last?.damagedCount ?? 0);
  if (count === 0) return null;
  return {
    tone: 'danger',
    title: 'Data is damaged',
    detail: `the scrub has found ${plural(count, 'damaged object or snapshot', 'damaged objects or snapshots')}.`,
    step: 'Replace or remove what this command lists, then scrub again:',
    command: 'archipelago scrub status',
  };
}

function volumeFindings({ lostWritesAt, doubtful, gcSuspended }: SummaryView, nowMs: number): Finding[] {
  const findings: Finding[] = [];
  if (lostWritesAt !== null && nowMs - Date.parse(lostWritesAt) < LOST_WRITES_MS) {
    findings.push({
      tone: 'danger',
      title: 'Writes were lost',
      detail: "the store's disk has failed to persist writes within the last day.",
      step: 'Check that disk, and the file systems of the affected guests.',
      link: { text: 'Show the volumes', href: '#/volumes?state=lost-writes' },
    });
  }
  if (doubtful > 0) {
    findings.push({
      tone: 'warning',
      title: `${plural(doubtful, 'volume is', 'volumes are')} not served`,
      detail: 'the data may be damaged or stale after a recovery.',
      step: 'Accept or remove each one.',
      link: { text: 'Show the volumes', href: '#/volumes?state=doubtful' },
    });
  }
  if (gcSuspended) {
    findings.push({
      tone: 'warning',
      title: 'The recovery is not finished',
      detail: 'garbage collection is suspended.',
      step: 'Adopt the volumes that the lost registry left in the store:',
      command: 'archipelago gc adopt',
    });
  }
  return findings;
}

function nodeFindings(cluster: ClusterView): Finding[] {
  const finding = (test: (node: NodeView) => boolean, one: string, many: string, detail: string, step: string) => {
    const nodes = cluster.nodes.filter(test);
    const title = `${names(nodes)} ${nodes.length === 1 ? one : many}`;
    return nodes.length === 0 ? [] : [{ tone: 'warning' as const, title, detail, step, link: NODES_LINK }];
  };
  return [
    ...finding(
      ({ up }) => !up,
      'is down',
      'are down',
      `${tolerance(cluster)}.`,
      'Restart each failed node. If one is permanently lost, invite a replacement and then remove it.',
    ),
    ...finding(
      ({ up, lease }) => up && !lease,
      'has no lease',
      'have no lease',
      'a node without a lease cannot open volumes.',
      "A node that is starting gets one within seconds. Otherwise, see the node's log for the cause.",
    ),
    ...finding(
      ({ clients }) => clients !== undefined && clients.attached >= clients.limit,
      'is at its client limit',
      'are at their client limits',
      'further clients are refused.',
      'Attach clients to other nodes, or raise the open file limit (LimitNOFILE).',
    ),
  ];
}

function upgradeFinding({ level, latestLevel }: ClusterView): Finding | null {
  if (level >= latestLevel) return null;
  return {
    tone: 'warning',
    title: 'The upgrade is not finished',
    detail: `the cluster is at feature level ${level} of ${latestLevel}.`,
    step: 'When all nodes run the new version, raise the level. This cannot be undone.',
    command: 'archipelago cluster upgrade',
  };
}
