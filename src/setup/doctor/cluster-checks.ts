/** Checks of the cluster status, which nodes of older versions report as well. */

import type { ClusterView } from '../../api/admin.ts';
import { isStoreScarce, votersOf } from '../../api/health.ts';
import { majorityZone } from '../../api/zones.ts';
import type { Finding } from '../../gateway/cli/doctor.ts';
import { describeLostQuorum } from '../../gateway/cli/health.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { error, record, unchecked, warning } from './findings.ts';
import type { Remedies } from './remedies.ts';

export function checkQuorum(view: ClusterView, remedies: Remedies): Finding[] {
  if (view.quorum) return [];
  const { all, up, needed } = votersOf(view);
  const reason = describeLostQuorum(view);
  if (all === 0)
    return [
      error(
        'quorum',
        'The node has not reached its cluster yet.',
        reason,
        'Check that the other nodes run, and that their ports are reachable.',
      ),
    ];
  if (up >= needed)
    return [
      error(
        'quorum',
        'The cluster has no leader.',
        reason,
        'An election takes seconds. If this persists, check the links between the nodes.',
      ),
    ];
  const remedy =
    'Start the nodes that are down. ' +
    `Only if they are lost for good, see ${remedies.command('node recover --help')}.`;
  return [
    error(
      'quorum',
      `The cluster has no quorum: ${up} of ${all} voters are up, and ${needed} are needed.`,
      reason,
      remedy,
    ),
  ];
}

export function checkZones({ nodes }: ClusterView): Finding[] {
  const crowded = majorityZone(nodes);
  if (crowded === null) return [];
  return [
    warning(
      'zones',
      `Zone ${crowded.zone} holds the majority: it has ${crowded.votes} of ${crowded.all} votes.`,
      'The cluster stops if that zone fails.',
      'Run nodes that may vote in at least three zones, and set `zone` in each node.toml. The votes then spread ' +
        'automatically.',
    ),
  ];
}

/** `reported` lists the nodes of this host that already have their own finding. */
export function checkMembers(view: ClusterView, reported: readonly string[], remedies: Remedies): Finding[] {
  return view.nodes.flatMap(({ name, up, lease }) => {
    if (reported.includes(name)) return [];
    if (!up) {
      const reason =
        view.quorum && votersOf(view).spare === 0
          ? 'The next failure stops the cluster.'
          : 'It serves no clients and does not vote.';
      const remedy =
        `Check its host and link, and start it there: ${remedies.start(name)}. If it is lost for good: ` +
        `${remedies.command(`cluster remove ${name}`)}.`;
      return error('node', `Node ${name} is down or unreachable.`, reason, remedy);
    }
    if (lease || !view.quorum) return [];
    const reason =
      'A node cannot open volumes while it cannot reach the leader, or its data process or store is unresponsive.';
    return error('node', `Node ${name} has no lease.`, reason, `Find the cause in its log: ${remedies.log(name)}.`);
  });
}

/** `local` lists the nodes of this host, which will run version `installed` after a restart. */
export function checkVersions(
  view: ClusterView,
  local: readonly string[],
  installed: string,
  remedies: Remedies,
): Finding[] {
  const known = view.nodes.filter(({ version }) => version !== '');
  const byVersion = Map.groupBy(known, ({ version }) => version);
  const finish = remedies.command('cluster upgrade --finish');
  const findings = known
    .filter(({ name, up, version }) => up && local.includes(name) && version !== installed)
    .map(({ name, version }) =>
      warning(
        'versions',
        `Node ${name} runs version ${version}, but this program is version ${installed}.`,
        'A node keeps its version until it restarts.',
        `If this is the version that the node should run, restart it: ${remedies.restart(name)}.`,
      ),
    );
  if (byVersion.size > 1) {
    const list = Array.from(
      byVersion,
      ([version, nodes]) => `${version} on ${nodes.map(({ name }) => name).join(', ')}`,
    ).join('; ');
    const reason =
      'Mixed versions are meant for the duration of a rolling upgrade. The features of the newer version stay off.';
    findings.push(
      warning(
        'versions',
        `The nodes run mixed versions: ${list}.`,
        reason,
        `Upgrade and restart the older nodes one at a time, then run ${finish}.`,
      ),
    );
  } else if (view.quorum && view.level < view.latestLevel) {
    findings.push(
      warning(
        'versions',
        `The upgrade is not finished: the feature level is ${view.level}, and the nodes support ${view.latestLevel}.`,
        'The features of this version stay off until the level is raised.',
        `Run ${finish}. After that, a downgrade is impossible.`,
      ),
    );
  }
  return findings;
}

export function checkSpace({ store, trash }: ClusterView, remedies: Remedies): Finding[] {
  const { kind, location, silent: unresponsive, usedBytes, availableBytes } = store;
  if (unresponsive) {
    const remedy = kind === 'rados' ? 'Check Ceph with `ceph -s`.' : `Check the disk or the mount of ${location}.`;
    return [error('store', 'The store is unresponsive.', 'Client I/O waits, and no node can start.', remedy)];
  }
  if (location === '' && kind !== 'memory')
    return [unchecked('space', 'Free space', 'The node has not opened its store.', 'Fix the other findings first.')];
  if (availableBytes === null) {
    const reason = 'Ceph reports pool statistics only with a manager, and enforces no quota without one.';
    return kind === 'rados'
      ? [record('space', 'The free space of the store is unknown.', reason, 'Start `ceph-mgr`.')]
      : [];
  }
  if (!isStoreScarce(store)) return [];
  const grow =
    kind === 'rados'
      ? 'add OSDs or raise the quota of the pool'
      : `free or add space on the file system of ${location}`;
  const empty = trash === undefined ? '' : `${remedies.command('trash empty')} and `;
  const remedy = `Remove volumes, snapshots or objects and run ${empty}${remedies.command('gc run')}, or ${grow}.`;
  if (availableBytes === 0)
    return [error('space', 'The store is full.', 'Writes of new data, snapshots and uploads fail.', remedy)];
  const finding =
    'The store is nearly full: ' +
    `${formatSize(availableBytes)} of ${formatSize(usedBytes + availableBytes)} is free.`;
  return [warning('space', finding, 'When it is full, writes of new data fail and QEMU pauses its guests.', remedy)];
}
