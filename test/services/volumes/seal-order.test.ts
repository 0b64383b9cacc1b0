/** An isolated owner acknowledges writes until its log is sealed, so the seal must precede these commits. */
import { expect, it, vi } from 'vitest';
import { fakeClusterAccess } from '../../../chaos/sim/local-admin.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import { removeSealed } from '../../../src/cluster/sealing.ts';
import { LATEST_LEVEL, type VolumeRecord } from '../../../src/registry/index.ts';
import { disconnectClients } from '../../../src/services/volumes/clients.ts';
import { lockHandlers } from '../../../src/services/volumes/locks.ts';
import { removeRecord } from '../../../src/services/volumes/removing.ts';
import { revertVolume } from '../../../src/services/volumes/reverting.ts';
import { setAside } from '../../../src/services/volumes/setting-aside.ts';
import { id, life, ownedDisk } from '../../registry/harness.ts';

const DISK = id(1);

it.each<[string, (cluster: ClusterAccess, record: VolumeRecord) => unknown]>([
  ['removal', removeRecord],
  ['revert', (cluster) => revertVolume(cluster, 'disk', 'before')],
  ['replacement', (cluster, record) => setAside(cluster, record, 'old', { name: 'disk', handle: 'other-1' })],
  ['disconnect', (cluster, record) => disconnectClients(cluster, record, null)],
  [
    'forced unlock',
    (cluster) => lockHandlers(cluster).unlockVolume({ name: 'disk', body: { force: true } } as never, {} as never),
  ],
  [
    "node's removal",
    (cluster) =>
      removeSealed({ node: 'b', registry: cluster.registry, atNode: cluster.atNode.bind(cluster) }, 'a', () =>
        cluster.propose({ type: 'requestCollection' }),
      ),
  ],
])('a %s commits nothing if the seal fails', async (name, command) => {
  const harness = ownedDisk();
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  harness.snapshot(DISK, 'before');
  if (name === 'forced unlock') harness.do({ type: 'lock', id: DISK, node: 'a', livenessEpoch: life(1) });
  harness.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
  const propose = vi.fn(() => Promise.reject(new Error('committed without a seal')));
  const sealLogs = () => Promise.reject(new ArchipelagoError('io-error', 'the seal has failed'));
  const cluster = fakeClusterAccess({
    ...{ node: 'b', clock: new ManualClock(), registry: harness.registry, members: () => ['b'], propose },
    methods: () => ({ stats: async () => [], sealLogs }),
  });
  await expect(command(cluster, harness.volume(DISK))).rejects.toThrow('the seal has failed');
  expect(propose).not.toHaveBeenCalled();
});
