/** What the views and the CLI say about a node that does not respond. */
import { expect, it } from 'vitest';
import { assessed } from '../../../chaos/fixtures/health-facts.ts';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { clusterReport, disconnectLine, volumeSheet, volumeTable } from '../../../src/gateway/cli/views.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { clusterStatus } from '../../../src/services/nodes/cluster-status.ts';
import { ownedDisk } from '../../registry/harness.ts';

/** Node `a` owns the volume `disk`, and runs a GC cycle. */
function newCluster(responds: boolean) {
  const harness = ownedDisk();
  const startedAt = new Date(0).toISOString();
  harness.do({ type: 'beginCollection', node: 'a', livenessEpoch: harness.lifeOf('a'), startedAt });
  const respond = (value: unknown) => () => {
    if (responds) return value as never;
    throw new ArchipelagoError('timeout', 'no response');
  };
  const store = { kind: 'file', location: '/store', usedBytes: 1024, availableBytes: null };
  const access = fakeClusterAccess({
    node: 'a',
    clock: new ManualClock(),
    registry: harness.registry,
    propose: () => Promise.reject(new Error('a view changes nothing')),
    members: () => ['a'],
    methods: () => ({
      collection: respond(null),
      status: respond({ store }),
      stats: respond([]),
      storedBlocks: () => [],
    }),
  });
  const options = {
    config: { store, nbd: { socket: '/nbd' } },
    raft: { status: () => ({ leader: 'a', term: 1, voters: ['a'] }) },
    links: { member: (name: string) => ({ name, peerId: name }), isConnected: () => false },
  } as unknown as AdminOptions & Parameters<typeof clusterStatus>[1];
  const status = async () => assessed(await clusterStatus(access, options));
  return { ...localAdmin(adminHandlers(access, options)), status };
}

it('the GC status names the node whose cycle is unknown', async () => {
  expect(await newCluster(false).request('collectionStatus')).toMatchObject({ unresponsiveNodes: ['a'] });
  expect(await newCluster(true).request('collectionStatus')).not.toHaveProperty('unresponsiveNodes');
});

it('the cluster status does not show a store without a status as empty', async () => {
  expect(clusterReport(await newCluster(false).status())).toContain('space are unknown');
  expect(clusterReport(await newCluster(true).status())).toContain('1K used');
});

it('a client count is marked as a lower bound', async () => {
  const partial = await newCluster(false).request('listVolumes');
  for (const text of [volumeTable(partial, false), volumeSheet(partial[0]!)])
    expect(text).toMatch(/ 0\+\s.* a did not respond/s);
  expect(volumeTable(await newCluster(true).request('listVolumes'), false)).not.toContain('+');
});

it('a disconnect does not claim that there was no client', () => {
  const result = { name: 'disk', disconnected: 0, clients: [] };
  expect(disconnectLine(result)).toMatch(/^No such client/);
  expect(disconnectLine({ ...result, unresponsiveNodes: ['a'] })).toMatch(/^Disconnected .* a, which did not respond/);
});
