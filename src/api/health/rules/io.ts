/** The health rules for the I/O of running nodes: their links, their local disks, and the requests of clients. */
import type { ClusterView } from '../../cluster.ts';
import type { NodeProbes } from '../../probes.ts';
import type { HealthFacts } from '../facts.ts';
import { END_DEVICE_WAIT, isStoreScarce, votersOf } from '../health.ts';
import { causeOf, type HealthProblem, listOf, namesOf, problemOf, type RuleResults } from '../problem.ts';
import { spaceOf } from './probe.ts';
import { checkStoreKeys } from './store-key.ts';

export function checkIo({ cluster }: HealthFacts): RuleResults {
  return [
    ...checkLinks(cluster),
    checkLogDisks(cluster),
    checkDiskCaches(cluster),
    ...checkStoreKeys(cluster),
    checkWaitingDevices(cluster),
    ...checkClientErrors(cluster),
    checkRefusedWriters(cluster),
    checkWriteLogs(cluster),
  ];
}

function checkLinks(cluster: ClusterView): RuleResults {
  const [down, flapping] = [findLinks(cluster, 'linksDown'), findLinks(cluster, 'linksFlapping')];
  const hint = "Check the network, the firewalls and the addresses of both ends. The nodes' logs have the cause.";
  return [
    problemOf('link-down', 'node', down.ends, () => ({
      severity: down.hasData ? 'critical' : 'warning',
      message:
        `Running nodes cannot connect to each other: ${down.text}. ` +
        (down.hasData
          ? 'I/O that one forwards to the other is blocked.'
          : 'Commands and elections that need both fail.'),
      hint,
      keys: down.keys,
    })),
    problemOf('link-flapping', 'node', flapping.ends, () => ({
      message: `Running nodes keep losing their connections: ${flapping.text}. Each loss delays commands or I/O.`,
      hint,
      keys: flapping.keys,
    })),
  ];
}

function findLinks({ nodes }: ClusterView, probe: 'linksDown' | 'linksFlapping') {
  // The other nodes have findings of their own, which explain their links.
  const running = nodes.filter(({ up, probes }) => up && (probes?.dataProcess.state ?? 'serving') === 'serving');
  const names = new Set(running.map(({ name }) => name));
  const [links, ends] = [new Set<string>(), new Set<string>()];
  let hasData = false;
  for (const { name, probes } of running)
    for (const kind of ['control', 'data'] as const)
      for (const peer of probes?.[probe][kind] ?? []) {
        if (!names.has(peer)) continue;
        links.add(name < peer ? `${name} to ${peer} (${kind})` : `${peer} to ${name} (${kind})`);
        ends.add(name).add(peer);
        hasData ||= kind === 'data';
      }
  const text = listOf(Array.from(links, (name) => ({ name })));
  return { ends: running.filter(({ name }) => ends.has(name)), hasData, text, keys: () => [...links] };
}

function checkLogDisks(cluster: ClusterView): HealthProblem | false {
  const space = spaceOf(cluster);
  const hasStoreFinding = ({ logDisk, store }: NodeProbes) =>
    logDisk.holdsStore &&
    (logDisk.state === 'full'
      ? space !== null && isStoreScarce(space)
      : store.state === 'unresponsive' || store.state === 'failing');
  const faulty = cluster.nodes.flatMap(({ name, role, probes }) =>
    probes === undefined || probes.logDisk.state === 'ok' || hasStoreFinding(probes)
      ? []
      : { ...probes.logDisk, name, role },
  );
  return problemOf('log-disk-failing', 'node', faulty, () => {
    const voters = faulty.filter(({ role }) => role !== 'learner');
    const isQuorumAtRisk = voters.length > Math.max(0, votersOf(cluster).spare);
    return {
      severity: isQuorumAtRisk ? 'critical' : 'warning',
      message:
        `The Raft log disk is faulty on ${namesOf('node', faulty, ({ name, state }) => `${name} (${state})`)}. ` +
        `A node that cannot write its log stalls or stops${isQuorumAtRisk ? ', and the quorum would be lost' : ''}.` +
        causeOf(faulty),
      hint: "Free space for the node's directory, or repair its disk or mount. Never delete the Raft log.",
      keys: () => faulty.map(({ name, state }) => `${name} ${state}`),
    };
  });
}

function checkDiskCaches({ nodes }: ClusterView): HealthProblem | false {
  const faulty = nodes.flatMap(({ name, probes }) =>
    probes?.diskCache?.state === 'failing' ? { ...probes.diskCache, name } : [],
  );
  return problemOf('disk-cache-failing', 'node', faulty, () => ({
    message:
      `The disk cache is faulty on ${namesOf('node', faulty)}. No data is at risk, but more reads go to Ceph.` +
      causeOf(faulty),
    hint: 'Free space for `store.diskCache`, or repair its disk or mount. This clears 10 minutes after the last fault.',
  }));
}

function checkWaitingDevices({ nodes }: ClusterView): HealthProblem | false {
  const devices = nodes.flatMap(({ name: node, probes }) =>
    (probes?.waitingDevices ?? []).map((volume) => ({ ...volume, node })),
  );
  if (devices.length === 0) return false;
  return {
    code: 'devices-waiting',
    message:
      `The I/O of mapped devices is waiting: ${listOf(devices, ({ name, node }) => `${name} at node ${node}`)}. ` +
      'It continues without a loss when the cause is gone.',
    hint: `Fix the other findings. ${END_DEVICE_WAIT}`,
    affected: [...new Map(devices.map(({ kind, name }) => [name, { kind, name }])).values()],
  };
}

function checkRefusedWriters({ nodes }: ClusterView): HealthProblem | false {
  const refusals = nodes.flatMap(({ name: node, probes }) =>
    (probes?.refusedWriters ?? []).map(({ name }) => ({ name, node })),
  );
  if (refusals.length === 0) return false;
  const list = listOf(refusals, ({ name, node }) => `${name} at node ${node}`);
  return {
    code: 'writer-refused',
    message: `A client was refused as a writer, and is still attached: ${list}. Its writes fail.`,
    hint:
      '`archipelago volume info NAME` names the client. Stop it if its guest was started twice or disconnected. ' +
      'To make it the writer, stop both clients and start it again. For a cluster file system, run ' +
      '`archipelago volume writers NAME many` and restart it.',
    affected: [...new Set(refusals.map(({ name }) => name))].map((name) => ({ kind: 'volume', name })),
  };
}

function checkWriteLogs({ nodes }: ClusterView): HealthProblem | false {
  const volumes = nodes.flatMap(({ probes }) => probes?.writeLogErrors ?? []);
  return problemOf('write-log-failing', 'volume', volumes, () => ({
    message:
      `Logged writes of ${namesOf('volume', volumes)} cannot be stored in their blocks. ` +
      `They are safe in the write log, but snapshots and backups fail.${causeOf(volumes)}`,
    hint:
      'Repair the store if it is failing. Otherwise `archipelago volume check NAME` lists the damaged blocks: ' +
      'repair each, or overwrite or discard all of it.',
  }));
}

function checkClientErrors(cluster: ClusterView): RuleResults {
  const [io, attach] = [findErrors(cluster, 'ioErrors'), findErrors(cluster, 'attachErrors')];
  return [
    io !== null && {
      code: 'io-errors',
      message:
        `Clients of ${io.nodes} have received I/O errors on ${io.volumes}. ` +
        'A guest may be paused, or have remounted its file systems read-only.',
      hint: "Find the cause in the node's log, then check the guests. This clears 5 minutes after the last error.",
      affected: io.affected,
    },
    attach !== null && {
      code: 'attach-failing',
      message: `Clients of ${attach.nodes} could not attach ${attach.volumes}. A guest may have failed to start.`,
      hint: "Find the cause in the node's log, and attach again. This clears when that succeeds, or after 5 minutes.",
      affected: attach.affected,
    },
  ];
}

function findErrors({ nodes }: ClusterView, probe: 'ioErrors' | 'attachErrors') {
  const reporting = nodes.filter(({ probes }) => probes !== undefined && probes[probe].length > 0);
  if (reporting.length === 0) return null;
  const byName = new Map<string, NodeProbes[typeof probe][number]>();
  for (const { probes } of reporting) for (const each of probes![probe]) byName.set(each.name, each);
  const volumes = [...byName.values()];
  return {
    nodes: namesOf('node', reporting),
    volumes: listOf(volumes, ({ kind, name, code }) => `${kind} ${name} (${code})`),
    affected: volumes.map(({ kind, name }) => ({ kind, name })),
  };
}
