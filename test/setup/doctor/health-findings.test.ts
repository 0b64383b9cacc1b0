import { expect, it } from 'vitest';
import { assessed, clusterOf, PROBES } from '../../../chaos/fixtures/health-facts.ts';
import type { ClusterView } from '../../../src/api/admin.ts';
import { presentHealth, type ReportedNodes } from '../../../src/setup/doctor/health-findings.ts';
import { remediesFor } from '../../../src/setup/doctor/remedies.ts';

const DOWN = { up: false };
const { store } = clusterOf();

function present(changes: Partial<ClusterView>, reported: Partial<ReportedNodes> = {}, muted: string[] = []) {
  const view = assessed({ ...clusterOf(), ...changes }, {}, muted);
  return presentHealth(
    view,
    { down: [], nbdCertificates: [], storeOutages: [], ...reported },
    remediesFor('checkout', null, []),
  );
}

it.each<[string, Partial<ClusterView>]>([
  ['error quorum, error node, error node, unchecked gc', { ...clusterOf([{}, DOWN, DOWN]), quorum: false }],
  ['error node', clusterOf([{}, {}, { lease: false }])],
  ['error file-limits', clusterOf([{ clients: { attached: 9, limit: 9 } }])],
  ['warning zones', clusterOf([{ zone: 'a' }, { zone: 'a' }, { zone: 'b' }])],
  ['warning versions', clusterOf([{}, {}, { version: '0.7.0' }])],
  ['warning space', { store: { ...store, usedBytes: 99, availableBytes: 1 } }],
  ['error space', { store: { ...store, availableBytes: 0 } }],
  ['error store', clusterOf([{ probes: { ...PROBES, store: { ...PROBES.store, state: 'unresponsive' } } }])],
])('keeps the released severities and checks: %s', (expected, changes) => {
  expect(present(changes).map(({ severity, check }) => `${severity} ${check}`)).toEqual(expected.split(', '));
});

it('shows a muted finding as a note, with the commands of this installation', () => {
  expect(present({ level: 7, latestLevel: 8 }, {}, ['upgrade-unfinished'])).toMatchObject([
    { severity: 'note', remedy: expect.stringContaining('`npx archipelago cluster upgrade --finish`') },
  ]);
});

it.each(['unresponsive', 'failing'] as const)('leaves out a store that the host checks have found %s', (state) => {
  const cluster = clusterOf([{}, { probes: { ...PROBES, store: { ...PROBES.store, state } } }]);
  expect(present(cluster, { storeOutages: ['n2'] })).toEqual([]);
  expect(present(cluster, { storeOutages: ['n1'] })).toMatchObject([{ check: 'store' }]);
});

it('leaves out the nodes and the NBD certificates that the host checks have reported', () => {
  expect(present(clusterOf([{}, {}, {}, DOWN, DOWN]), { down: ['n4'] })).toMatchObject([
    { finding: 'Node n5 is down or unreachable.', reason: 'The next failure stops the cluster.' },
  ]);
  const expired = { kind: 'certificate', file: '/cert', expiresAt: '2020-01-01T00:00:00.000Z' } as const;
  const node = (...listeners: string[]) => ({
    probes: { ...PROBES, certificates: listeners.map((listener) => ({ ...expired, listener })) },
  });
  const reported = { nbdCertificates: ['n1'] };
  expect(present(clusterOf([node('nbd')]), reported)).toEqual([]);
  const [rest] = present(clusterOf([node('nbd', 'http'), node('nbd')]), reported);
  expect(rest?.finding.match(/\w+ on n\d/g)).toEqual(['http on n1', 'nbd on n2']);
});
