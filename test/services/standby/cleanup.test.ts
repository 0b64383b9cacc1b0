/** The clean-up spares an unwritten volume that may be the last copy of its data. */
import { expect, it } from 'vitest';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { DRILL_LABEL } from '../../../src/services/standby/cleanup/leftovers.ts';
import { MIB, NOON, RegistryHarness } from '../../registry/harness.ts';
import { DEFINITION, publicationOf, replicaOf, STANDBY_ID as standbyId } from '../../registry/standby/support.ts';

/** The cluster has the unwritten volume `disk` from volume 9 of `primary`. The target has backups of `backedUpIds`. */
function withCopy({ isPromoted = false, isFollowing = true, labels = {}, backedUpIds = ['9'] }) {
  const harness = new RegistryHarness();
  const { registry } = harness;
  harness.startNode('a', { version: versionOf(7) });
  for (let level = 2; level <= 7; level++) harness.do({ type: 'raiseLevel', level });
  harness.do({ type: 'followStandby', standby: DEFINITION });
  const importer = { node: 'a', livenessEpoch: harness.lifeOf('a') };
  const staging = { source: { sizeBytes: MIB, blockSizeBytes: MIB }, hasOrigin: false, image: null, importer };
  const staged = harness.do({ type: 'stageVolume', name: 'hidden', ...staging, createdAt: NOON });
  harness.acquire(staged.id, 'a');
  const generation = harness.reserve(staged.id);
  const root = { generation, sequence: 1, checksum: 0, blocks: 1 };
  const held = { id: staged.id, epoch: harness.volume(staged.id).epoch, generation };
  const { id } = harness.do({ type: 'snapshot', ...held, name: `${staged.name}@1`, root, createdAt: NOON });
  harness.do({ type: 'recordReplica', standbyId, id, replica: { ...replicaOf('disk', 1), volumeId: '9' } });
  harness.do({ type: 'publishReplicas', standbyId, ids: [id], expected: [] });
  harness.do({ type: 'beginPromotion', standbyId, promotedAt: NOON });
  const restoredFrom = { clusterId: 'primary', id: '9', backup: 'pruned' };
  const restoredState = { snapshotAt: NOON, root, sizeBytes: MIB, isPromoted };
  const volume = { ...publicationOf(id, 'disk'), labels, restoredFrom, restoredState };
  harness.do({ type: 'promoteReplica', standbyId, volume });
  if (isFollowing) {
    const progress = { clusterId: null, applied: null, newestRun: null, problem: null, finishedPass: 0 };
    harness.do({ type: 'reportStandby', standbyId, ...progress, isWaiting: false, isRecorded: true });
    harness.do({ type: 'followStandby', standby: { ...DEFINITION, standbyId: 'cd'.repeat(8) } });
  }
  const cluster = fakeClusterAccess({
    ...{ node: 'a', clock: systemClock, registry, members: () => ['a'] },
    propose: async (command) => registry.apply(command, 1000, 1).result,
    methods: () => ({ stats: () => [], root: () => root }),
  });
  const backups = backedUpIds.map((volumeId) => ({ id: `of ${volumeId}`, clusterId: 'primary', volumeId }));
  const options = { config: { clusterId: 'own' }, backupProcesses: { run: async () => ({ backups }) } };
  const { request } = localAdmin(adminHandlers(cluster, options as unknown as AdminOptions));
  return async (discard: string[] = []) => (await request('cleanUpStandby', { body: { dryRun: true, discard } })).items;
}

const LAST_COPY = { name: 'disk', state: 'spared', reason: expect.stringContaining('may be the last copy') };

it('removes a restored volume only while the target has a backup of its source', async () => {
  expect(await withCopy({})()).toMatchObject([{ name: 'disk', origin: 'restored', state: 'planned' }]);
  expect(await withCopy({ backedUpIds: ['8'] })()).toMatchObject([LAST_COPY]);
});

it('spares a promoted volume that has no successor, unless it is discarded', async () => {
  const plan = withCopy({ isPromoted: true });
  expect(await plan()).toMatchObject([LAST_COPY]);
  expect(await plan(['disk'])).toMatchObject([{ state: 'planned' }]);
});

it('does not take a promoted volume for a drill because of its label', async () => {
  expect(await withCopy({ isPromoted: true, isFollowing: false, labels: { [DRILL_LABEL]: 'true' } })()).toEqual([]);
});
