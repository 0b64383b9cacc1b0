/** The views and facts of a healthy cluster, into which tests and the benchmark insert faults. */
import type { ClusterView, NodeView } from '../../src/api/admin.ts';
import { assessHealth } from '../../src/api/health/assessment.ts';
import type { HealthFacts } from '../../src/api/health/facts.ts';
import type { NodeProbes } from '../../src/api/probes.ts';

export const PROBES: NodeProbes = {
  dataProcess: { state: 'serving' },
  front: { state: 'embedded', version: null, outdated: false },
  gateway: { state: 'serving', url: null, processes: 1, servingProcesses: 1, requestsPerSecond: 0, errorsPerSecond: 0 },
  objectIndex: { state: 'idle' },
  store: { state: 'ok', usedBytes: 10, availableBytes: 90 },
  logDisk: { state: 'ok', holdsStore: false },
  linksDown: { control: [], data: [] },
  linksFlapping: { control: [], data: [] },
  ioErrors: [],
  attachErrors: [],
  certificates: [],
};

/** Has the nodes n1, n2 and so on, one for each element. The first five are voters, and n1 leads. */
export function clusterOf(changes: readonly Partial<NodeView>[] = [{}, {}, {}]): ClusterView {
  const nodes = changes.map(
    (change, place): NodeView => ({
      name: `n${place + 1}`,
      peerId: `peer${place + 1}`,
      role: place < 5 ? 'voter' : 'learner',
      up: true,
      lease: change.up ?? true,
      volumes: 0,
      version: '0.5.0',
      pids: { control: 1, data: [2] },
      ...(change.up !== false && !change.slow && change.version !== '0.4.0' && { probes: PROBES }),
      ...change,
    }),
  );
  const store = { kind: 'file', location: '/srv/store', usedBytes: 10, availableBytes: 90 };
  const objectIndex = { state: 'idle', node: null } as const;
  return { leader: 'n1', term: 1, quorum: true, nodes, level: 5, latestLevel: 5, volumes: 0, objectIndex, store };
}

export const HEALTHY = {
  nowMs: Date.parse('2026-01-31T12:00:00.000Z'),
  cluster: clusterOf(),
  summary: { doubtful: 0, lostWritesAt: null, gcSuspended: false },
  scrub: { running: null, last: null },
  schedules: [],
  gc: { last: null, pending: false },
  leader: { gcIntervalMs: 1000, workers: [] },
} satisfies HealthFacts;

/** Adds the assessment, as a node does. */
export function assessed(cluster: ClusterView, facts: Partial<HealthFacts> = {}, muted: readonly string[] = []) {
  const mutedUntilOf = ({ code }: { code: string }) => (muted.includes(code) ? '2026-02-01T12:00:00.000Z' : null);
  return { ...cluster, health: assessHealth({ ...HEALTHY, cluster, ...facts }, mutedUntilOf) };
}
