/** Human-readable tables and key-value lists. */
import { expect, it } from 'vitest';
import { assessed } from '../../../chaos/fixtures/health-facts.ts';
import type { NodeView, VolumeView } from '../../../src/api/admin.ts';
import { clusterReport, volumeSheet, volumeTable } from '../../../src/gateway/cli/views.ts';

const MIB = 1 << 20;

it('fits the status of a cluster into 100 columns', () => {
  const nodes = ['storage-host-01', 'storage-host-02'].map(
    (name): NodeView => ({
      name,
      peerId: '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA',
      role: 'learner',
      up: true,
      lease: true,
      volumes: 10_000,
      clients: { attached: 1_000, limit: 65_536 },
      version: '0.4.0',
      pids: { control: 4_194_303, data: [4_194_304] },
    }),
  );
  const store = { kind: 'file', location: '/mnt', usedBytes: 80, availableBytes: 20 };
  const report = clusterReport(
    assessed({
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
    }),
  );
  const row = report.split('\n').at(-1)!;
  expect(row).toMatch(/^storage-host-02 .* …eQAJU5SA$/);
  expect(row.length).toBeLessThanOrEqual(100);
});

it.each([
  [1, '1M'],
  [64, '4M'],
])('shows one allocated block of a volume of %iM as %s', (sizeMib, shown) => {
  const volume: VolumeView = {
    name: 'disk',
    id: '1',
    kind: 'volume',
    size: sizeMib * MIB,
    blockSize: 4 * MIB,
    origin: null,
    originId: null,
    owner: null,
    clients: 0,
    allocatedBytes: 4 * MIB,
    createdAt: '',
    labels: {},
  };
  expect(volumeTable([volume], false)).toMatch(new RegExp(` ${sizeMib}M +${shown} `));
  expect(volumeSheet(volume)).toMatch(new RegExp(`^allocated: +${shown} `, 'm'));
});
