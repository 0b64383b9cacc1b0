/** The health rules for the quorum, the members and their versions. */
import type { ClusterView, NodeView } from '../../cluster.ts';
import { describeWait, waitHint } from '../../floor.ts';
import { eligibleVoters } from '../../voters.ts';
import { majorityZone } from '../../zones.ts';
import type { HealthFacts } from '../facts.ts';
import { votersOf } from '../health.ts';
import {
  affectedOf,
  argumentOf,
  type HealthProblem,
  listOf,
  problemOf,
  type RuleResults,
  subjectOf,
} from '../problem.ts';

export function checkMembers({ cluster, isLagging = false, liveNodes }: HealthFacts): RuleResults {
  return [
    checkFloor(cluster),
    checkQuorum(cluster, isLagging),
    ...checkAvailability(cluster),
    ...checkRunningNodes(cluster, liveNodes),
    checkVoters(cluster),
    checkZones(cluster),
    checkVersions(cluster),
  ];
}

function checkFloor({ waitsFor = [], quorum }: ClusterView): HealthProblem | false {
  return problemOf('upgrade-blocked', 'node', waitsFor, () => ({
    message: `${quorum ? 'This node' : 'By its last known state, this node'} ${describeWait(waitsFor)}.`,
    hint: quorum
      ? `To end the wait, ${waitHint(waitsFor)}.`
      : 'Start the other nodes with this version. If most are lost, read `archipelago node recover --help`.',
  }));
}

function startHint(nodes: readonly NodeView[]): string {
  return (
    `Check the network, and start ${listOf(nodes)}: \`systemctl start archipelago@${argumentOf(nodes, 'NODE')}\` ` +
    'on its host, or `archipelago up --detach` for a local cluster.'
  );
}

function checkQuorum(cluster: ClusterView, isLagging: boolean): HealthProblem | false {
  if (cluster.quorum && !isLagging) return false;
  const { all, up, down, needed } = votersOf(cluster);
  const volumes = 'No volume can be created, changed or moved, and none can fail over.';
  const hasObjects = cluster.objectIndex.state !== 'unused';
  const consequence = hasObjects ? `${volumes} Objects are unavailable.` : volumes;
  if (up >= needed)
    return {
      code: 'no-leader',
      message: `${cluster.quorum ? 'The leader does not respond' : 'The cluster has no leader'}. ${consequence}`,
      hint: 'An election normally takes seconds. If it takes longer, check the network between the nodes.',
    };
  return {
    code: 'no-quorum',
    message: `The cluster has no quorum: ${up} of ${all} voters are up, and ${needed} are needed. ${consequence}`,
    hint: `${startHint(down)} Only if they are permanently lost, read \`archipelago node recover --help\`.`,
    affected: affectedOf('node', down),
  };
}

function checkAvailability(cluster: ClusterView): RuleResults {
  const { nodes, quorum } = cluster;
  const { spare, down: downVoters } = votersOf(cluster);
  const isAtRisk = spare <= 0 && downVoters.length > 0;
  const maintained = nodes.filter(({ drained }) => drained === 'maintenance');
  const down = nodes.filter(
    ({ up, drained, role }) => !up && (drained !== 'maintenance' || (isAtRisk && role !== 'learner')),
  );
  const drained = nodes.filter(({ up, drained }) => up && drained === 'until-restart');
  const resume = (some: readonly NodeView[]) => `\`archipelago node resume ${argumentOf(some, 'NODE')}\``;
  // Both commands need a quorum.
  const replacement =
    ' If a node is permanently lost, join a replacement with `archipelago cluster invite`, ' +
    `then run \`archipelago cluster remove ${argumentOf(down, 'NODE')}\`.`;
  return [
    problemOf('node-down', 'node', down, () => ({
      message:
        `${subjectOf('Node', down, 'is')} down or unreachable.` +
        (isAtRisk && spare === 0 ? ' The next failure stops the cluster.' : ''),
      hint:
        startHint(down) +
        (quorum && down.some((node) => node.drained !== 'maintenance') ? replacement : '') +
        ' Mapped devices wait for their node; on its host, `archipelago volume unmap --force` ends that.',
      keys: () => [...down.map(({ name }) => name), ...(isAtRisk ? ['quorum at risk'] : [])],
    })),
    problemOf('node-maintenance', 'node', maintained, () => ({
      message: `${subjectOf('Node', maintained, 'is')} in maintenance, and the last choice for volumes.`,
      hint: `When the work is done, run ${resume(maintained)}.`,
    })),
    problemOf('node-drained', 'node', drained, () => ({
      message: `${subjectOf('Node', drained, 'is')} drained, and the last choice for volumes.`,
      hint: `Restart the node, or run ${resume(drained)}.`,
    })),
  ];
}

function checkRunningNodes({ nodes, quorum, waitsFor }: ClusterView, liveNodes: HealthFacts['liveNodes']): RuleResults {
  const isOnlyLate = ({ name, slow, probes }: NodeView) =>
    (liveNodes?.has(name) ?? slow) && probes?.dataProcess.state !== 'starting';
  // Without a quorum, no node has a lease. Nor has a node that waits for an older member.
  const unleased = nodes.filter((node) => quorum && !waitsFor && node.up && !node.lease && !isOnlyLate(node));
  const full = nodes.filter(({ clients }) => clients !== undefined && clients.attached >= clients.limit);
  return [
    problemOf('node-no-lease', 'node', unleased, () => ({
      message: `${subjectOf('Node', unleased, 'has')} no lease, and cannot open volumes.`,
      hint: "A node that is starting gets one within seconds. Otherwise, find the cause in the node's log.",
    })),
    problemOf('client-limit', 'node', full, () => ({
      message: `${subjectOf('Node', full, 'is')} at the limit of NBD clients. Further clients are refused.`,
      hint: 'Attach clients to other nodes, or raise the open file limit (LimitNOFILE, or `ulimit -Hn`).',
    })),
  ];
}

/** A single node, or a single one that may vote, is a deliberate choice. A second one adds no fault tolerance. */
function checkVoters({ nodes }: ClusterView): HealthProblem | false {
  const voters = nodes.filter(({ role }) => role === 'voter');
  if (eligibleVoters(nodes).length !== 2 || voters.length !== 1) return false;
  return problemOf('single-voter', 'node', voters, () => ({
    message: `Node ${listOf(voters)} is the only voter. The cluster stops if it fails.`,
    hint: 'Add a third node that may vote, with `archipelago cluster invite`.',
  }));
}

function checkZones({ nodes }: ClusterView): HealthProblem | false {
  const crowded = majorityZone(nodes);
  if (crowded === null) return false;
  const { zone, votes, all } = crowded;
  return {
    code: 'zone-majority',
    message: `Zone ${zone} holds the majority: it has ${votes} of ${all} votes. The cluster stops if that zone fails.`,
    hint:
      'Run nodes that may vote in at least three zones, and set `zone` in each node.toml. ' +
      'The votes then spread automatically.',
    affected: [{ kind: 'zone', name: zone }],
  };
}

function checkVersions({ nodes, quorum, level, latestLevel, waitsFor }: ClusterView): HealthProblem | false {
  // Its advice would prolong the wait.
  if (waitsFor) return false;
  const known = nodes.filter(({ version }) => version !== '');
  const versions = [...new Set(known.map(({ version }) => version))];
  const finish = '`archipelago cluster upgrade --finish`';
  if (versions.length > 1) {
    versions.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
    const groups = versions.map((each) => `${each} on ${listOf(known.filter(({ version }) => version === each))}`);
    const older = known.filter(({ version }) => version !== versions.at(-1));
    return {
      code: 'versions-mixed',
      message: `The nodes run mixed versions: ${groups.join('; ')}. The upgrade is not finished.`,
      hint: `Upgrade and restart the older nodes one at a time, then run ${finish}.`,
      affected: affectedOf('node', older),
    };
  }
  if (!quorum || level >= latestLevel) return false;
  return {
    code: 'upgrade-unfinished',
    message: `The upgrade is not finished: the feature level is ${level}, and the nodes support ${latestLevel}.`,
    hint: `Run ${finish}. After that, a downgrade is impossible.`,
  };
}
