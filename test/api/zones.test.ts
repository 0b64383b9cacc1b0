import { expect, it } from 'vitest';
import { assessed } from '../../chaos/fixtures/health-facts.ts';
import type { ClusterView } from '../../src/api/admin.ts';
import { majorityZone } from '../../src/api/zones.ts';
import { clusterReport } from '../../src/gateway/cli/views.ts';

/** One character per node: its zone, in upper case for a learner, or `-` for a voter without a zone. */
function viewOf(zones: string) {
  const nodes = [...zones].map((zone, place): ClusterView['nodes'][number] => ({
    name: `n${place + 1}`,
    peerId: `peer${place + 1}`,
    role: /[A-Z]/.test(zone) ? 'learner' : 'voter',
    ...(zone !== '-' && { zone: zone.toLowerCase() }),
    up: true,
    lease: true,
    volumes: 0,
    version: '0.4.0',
    pids: { control: 1, data: [] },
  }));
  const store = { kind: 'file', location: '/store', usedBytes: 0, availableBytes: null };
  return assessed({
    leader: 'n1',
    term: 1,
    quorum: true,
    nodes,
    level: 4,
    latestLevel: 4,
    volumes: 0,
    snapshots: 0,
    objectIndex: { state: 'unused', node: null } as const,
    store,
  });
}

it.each([
  ['---', undefined],
  ['a', undefined],
  ['abcAAA', undefined],
  ['aaabbcc', undefined],
  ['baa', 'a'],
  ['aaaB', 'a'],
  ['-bb', 'b'],
])('finds the zone with the majority in %s', (zones, zone) => {
  expect(majorityZone(viewOf(zones).nodes)?.zone).toBe(zone);
});

it('warns in `cluster status`, and lists the zones only if there are any', () => {
  const report = clusterReport(viewOf('aa-'));
  expect(report).toMatch(/^WARNING \[zone-majority\] Zone a holds the majority: it has 2 of 3 votes/);
  expect(report).toMatch(/NODE +ROLE +ZONE +UP.*\nn1 +voter +a +yes/);
  expect(clusterReport(viewOf('---'))).not.toContain('ZONE');
});
