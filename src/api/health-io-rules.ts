/** The health rules for the I/O of running nodes: their links, their Raft log disks, and the requests of clients. */
import type { ClusterView } from './cluster.ts';
import { isStoreScarce, votersOf } from './health.ts';
import type { HealthFacts } from './health-facts.ts';
import { spaceOf } from './health-probe-rules.ts';
import { causeOf, type HealthProblem, listOf, namesOf, problemOf, type RuleResults } from './health-problem.ts';
import type { NodeProbes } from './probes.ts';

export function checkIo({ cluster }: HealthFacts): RuleResults {
  return [checkLinks(cluster), checkLogDisks(cluster), checkIoErrors(cluster)];
}

function checkLinks({ nodes }: ClusterView): HealthProblem | false {
  // The other nodes have findings of their own, which explain their links.
  const running = nodes.filter(({ up, probes }) => up && (probes?.dataProcess.state ?? 'serving') === 'serving');
  const names = new Set(running.map(({ name }) => name));
  const [links, ends] = [new Set<string>(), new Set<string>()];
  let hasData = false;
  for (const { name, probes } of running)
    for (const kind of ['control', 'data'] as const)
      for (const peer of probes?.linksDown[kind] ?? []) {
        if (!names.has(peer)) continue;
        links.add(name < peer ? `${name} to ${peer} (${kind})` : `${peer} to ${name} (${kind})`);
        ends.add(name).add(peer);
        hasData ||= kind === 'data';
      }
  const affected = running.filter(({ name }) => ends.has(name));
  return problemOf('link-down', 'node', affected, () => ({
    severity: hasData ? 'critical' : 'warning',
    message:
      `Running nodes cannot connect to each other: ${listOf(Array.from(links, (name) => ({ name })))}. ` +
      (hasData ? 'I/O that one forwards to the other is blocked.' : 'Commands and elections that need both fail.'),
    hint: "Check the network, the firewalls and the addresses of both ends. The nodes' logs have the cause.",
    keys: () => [...links],
  }));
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
      hint: "Free space on the file system of the node's directory, or repair its disk. Never delete the Raft log.",
      keys: () => faulty.map(({ name, state }) => `${name} ${state}`),
    };
  });
}

function checkIoErrors({ nodes }: ClusterView): HealthProblem | false {
  const reporting = nodes.filter(({ probes }) => probes !== undefined && probes.ioErrors.length > 0);
  if (reporting.length === 0) return false;
  const byName = new Map<string, NodeProbes['ioErrors'][number]>();
  for (const { probes } of reporting) for (const each of probes!.ioErrors) byName.set(each.name, each);
  const volumes = [...byName.values()];
  return {
    code: 'io-errors',
    message:
      `Clients of ${namesOf('node', reporting)} have received I/O errors on ` +
      `${listOf(volumes, ({ kind, name, code }) => `${kind} ${name} (${code})`)}. ` +
      'A guest may be paused, or have remounted its file systems read-only.',
    hint: "Find the cause in the node's log, then check the guests. This clears 5 minutes after the last error.",
    affected: volumes.map(({ kind, name }) => ({ kind, name })),
  };
}
