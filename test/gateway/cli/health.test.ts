/** The health summary of `cluster status`: problems and their remedies. */
import { expect, it } from 'vitest';
import type { ClusterView, NodeView } from '../../../src/api/admin.ts';
import { healthLines } from '../../../src/gateway/cli/health.ts';

const node = (name: string, fields: Partial<NodeView> = {}): NodeView => ({
  name,
  peerId: `peer-${name}`,
  role: 'voter',
  up: true,
  lease: true,
  volumes: 0,
  version: '1.0.0',
  pids: { control: 1, data: [2] },
  ...fields,
});
const down = { up: false, lease: false };

function health(fields: Partial<ClusterView>, isService = false): string {
  const nodes = [node('n1'), node('n2'), node('n3')];
  const store = { kind: 'file', location: '/mnt', usedBytes: 80, availableBytes: 20 };
  return healthLines(
    { leader: 'n1', term: 1, quorum: true, nodes, level: 3, latestLevel: 3, volumes: 0, store, ...fields },
    isService,
  ).join('\n');
}

it.each<[string, Partial<ClusterView>, string]>([
  ['nothing', {}, 'Healthy: 3 nodes are up. The cluster tolerates the failure of 1 of its 3 voters.'],
  [
    'nothing, but one node is all there is',
    { nodes: [node('n1')] },
    'Healthy: 1 node is up. It is the only voter, so the cluster stops if it fails.',
  ],
  [
    'one node of three',
    { nodes: [node('n1'), node('n2'), node('n3', down)] },
    'n3 IS DOWN, AND THE NEXT FAILURE STOPS THE CLUSTER. Restart',
  ],
  [
    'one of five',
    { nodes: ['n1', 'n2', 'n3', 'n4'].map((name) => node(name)).concat(node('n5', down)) },
    'n5 IS DOWN. Restart',
  ],
  [
    'two of three',
    { quorum: false, leader: null, nodes: [node('n1'), node('n2', down), node('n3', down)] },
    'NO QUORUM: 1 of 3 voters are up, and 2 are needed.',
  ],
  ['the leader', { quorum: false, leader: null }, 'NO LEADER: client I/O and all changes are blocked'],
  ['a lease', { nodes: [node('n1'), node('n2', { lease: false })] }, 'n2 HAS NO LEASE'],
  [
    'free client slots',
    { nodes: [node('n1', { clients: { attached: 9, limit: 9 } }), node('n2', { clients: { attached: 8, limit: 9 } })] },
    'n1 IS AT ITS CLIENT LIMIT',
  ],
  [
    'the store',
    { store: { kind: 'file', location: '', usedBytes: 0, availableBytes: null, silent: true } },
    'THE STORE IS UNRESPONSIVE',
  ],
  [
    'free space',
    { store: { kind: 'file', location: '', usedBytes: 90_000_000, availableBytes: 10_000_000 } },
    'THE STORE IS NEARLY FULL: 9.5M left.',
  ],
  ['the end of an upgrade', { level: 2 }, 'The upgrade is not finished: archipelago cluster upgrade'],
])('missing: %s', (_, fields, start) => {
  expect(health(fields).slice(0, start.length)).toBe(start);
});

it('a node that has joined and has no log yet reports only that it is starting', () => {
  const nodes = [node('n1', { ...down, role: 'learner' }), node('n2', { role: 'learner', lease: false })];
  const store = { kind: 'file', location: '', usedBytes: 0, availableBytes: null, silent: true } as const;
  const text = health({ quorum: false, leader: null, level: 1, nodes, store });
  expect(text).toMatch(/^THIS NODE IS STARTING/);
  expect(text).not.toMatch(/QUORUM|recover|STORE|upgrade/);
});

it('names the unit of a stopped voter on a host with a service node', () => {
  const fields = { quorum: false, leader: null, nodes: [node('n1'), node('n2', down)] };
  expect(health(fields, true)).toContain('Start n2: systemctl start archipelago@n2, on its host');
  expect(health(fields, false)).toContain('Start n2: archipelago node start --config FILE');
});

it('counts the nodes of a failed zone instead of naming each', () => {
  const failed = Array.from({ length: 100 }, (_, place) => node(`z${place}`, { ...down, role: 'learner' }));
  expect(health({ nodes: [node('n1'), node('n2'), node('n3'), ...failed] }).split('\n')).toEqual([
    expect.stringMatching(/^100 NODES ARE DOWN\. /),
    expect.stringContaining('archipelago cluster invite'),
    '  archipelago cluster remove NODE',
  ]);
});

it('lists all problems, most severe first', () => {
  expect(health({ level: 2, nodes: [node('n1'), node('n2'), node('n3', down)] }).split('\n')).toEqual([
    expect.stringMatching(/^n3 IS DOWN/),
    expect.stringContaining('archipelago cluster invite'),
    '  archipelago cluster remove n3',
    'The upgrade is not finished: archipelago cluster upgrade',
  ]);
});
