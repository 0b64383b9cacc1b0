/** The identities of a volume across promotions and restores. */
import { expect, it } from 'vitest';
import { fakeClusterAccess } from '../../../chaos/sim/local-admin.ts';
import type { Publication } from '../../../src/api/backups/restore-sessions.ts';
import { divergedBackups } from '../../../src/backup/history/succession.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { ReplicaRecord } from '../../../src/registry/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { continueLineage, lineageOf } from '../../../src/services/backups/lineage.ts';
import { findReplaced } from '../../../src/services/standby/replaced-volumes.ts';
import { MIB, NOON, RegistryHarness } from '../../registry/harness.ts';
import { publicationOf, replicaOf } from '../../registry/standby/support.ts';

const predecessorAt = (snapshotId: string) => ({ clusterId: 'a', id: '1', backup: snapshotId, snapshotId });

function setUp() {
  const harness = new RegistryHarness();
  harness.startNode('a', { version: versionOf(LATEST_LEVEL) });
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  return harness;
}

it('gives a restored volume and its snapshots the ancestors and predecessors of its backup', async () => {
  const harness = setUp();
  const { registry } = harness;
  const propose = async (command: Uint8Array) => registry.apply(command, 1000, 1).result;
  const nodes = { node: 'a', members: () => ['a'], methods: () => ({}) };
  const cluster = fakeClusterAccess({ ...nodes, clock: systemClock, registry, propose });
  const importer = { node: 'a', livenessEpoch: harness.lifeOf('a') };
  const staging = { source: { sizeBytes: MIB, blockSizeBytes: MIB }, hasOrigin: false, image: null, importer };
  const { id } = harness.do({ type: 'stageVolume', name: 'hidden', ...staging, createdAt: NOON });
  const restoredFrom = { clusterId: 'b', id: '7', backup: 'last' };
  const member = { id: String(id), restoredFrom, predecessors: [predecessorAt('2')], lineage: ['7', 'a-1'] };
  await continueLineage(cluster, member as Publication);
  harness.do({ type: 'publishVolumes', members: [{ ...publicationOf(id, 'disk'), restoredFrom }] });
  expect(harness.volume(id).lineage!.predecessors).toEqual([{ ...restoredFrom, snapshotId: null }, predecessorAt('2')]);
  harness.acquire(id, 'a');
  const snapshot = harness.snapshot(id, 'disk@one');
  expect(lineageOf(registry, snapshot)).toEqual([String(snapshot.id), 'b-7', 'a-1']);
});

it('does not replace a later volume that has the id of the predecessor', () => {
  const harness = setUp();
  const volume = harness.create('disk');
  const replacedBy = (createdAt: string) => {
    const replica = replicaOf('disk', 1);
    const restoredFrom = { clusterId: 'own', id: String(volume.id), backup: 'last' };
    const record = { replica: { ...replica, settings: { ...replica.settings, createdAt, restoredFrom } } };
    return findReplaced(harness.registry, record as unknown as ReplicaRecord, 'own');
  };
  expect(replacedBy(volume.createdAt)).toEqual([volume]);
  expect(replacedBy('2000-01-01T00:00:00.000Z')).toEqual([]);
});

it('marks only the backups that follow every promotion of a volume as diverged', () => {
  const own = ['2', '3', '4'].map((snapshotId) => ({ id: snapshotId, clusterId: 'a', volumeId: '1', snapshotId }));
  const promoted = (clusterId: string, snapshotId: string) => ({
    ...{ id: clusterId, clusterId, volumeId: '7', snapshotId: '8' },
    settings: { restoredFrom: null, predecessors: [predecessorAt(snapshotId)] },
  });
  expect([...divergedBackups([...own, promoted('b', '3'), promoted('c', '2')])]).toEqual([own[2]]);
});
