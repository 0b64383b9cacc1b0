/** The sweeper bypasses the trash, so it must remove only the snapshots that no backup needs. */

import { expect, it } from 'vitest';
import { Host } from '../../../chaos/sim/host.ts';
import { fakeClusterAccess } from '../../../chaos/sim/local-admin.ts';
import { Time } from '../../../chaos/sim/model/cluster/time.ts';
import { startWorkers } from '../../../chaos/sim/workers.ts';
import { BACKUP_BASE_LABEL, BACKUP_SESSION_LABEL, backupSnapshotName, type VolumeId } from '../../../src/base/index.ts';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { BackupSweeper, removeIfUnused } from '../../../src/services/backups/sweeper.ts';
import { id, life, NOON, ownedDisk } from '../../registry/harness.ts';

const DISK = id(1);
const SWEEP_MS = 15_000;
const BASE = { tier: 'fast', [`${BACKUP_BASE_LABEL}target`]: 'backup' };
const sessionAt = (node: string) => ({ [BACKUP_SESSION_LABEL]: node });

/** Node a owns the volume and leads. */
function setUp() {
  const harness = ownedDisk();
  const { registry } = harness;
  for (const node of ['a', 'b']) harness.startNode(node, { version: versionOf(LATEST_LEVEL) });
  harness.acquire(DISK, 'a');
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const time = new Time();
  const { clock } = new Host('a', time.scheduler, 1, () => undefined);
  const cluster = fakeClusterAccess({
    ...{ node: 'a', clock, registry, members: () => ['a', 'b'] },
    propose: async (command) => harness.applyEncoded(command).result,
    methods: () => ({ stats: async () => [] }),
  });
  const workers = startWorkers({ registry, clock }, new BackupSweeper({ cluster }));
  workers.leaderChanged(true);
  const taken: VolumeId[] = [];
  const take = (labels = {}, name = backupSnapshotName('disk', String(taken.length).repeat(16))) => {
    const { id } = harness.snapshot(DISK, name);
    harness.do({ type: 'label', id, labels });
    taken.push(id);
    return id;
  };
  const leftAfter = async (sweeps: number) => {
    await time.pass(sweeps * SWEEP_MS + 100);
    return taken.filter((id) => registry.recordById(id) !== null);
  };
  return { harness, cluster, workers, take, leftAfter };
}

it("keeps bases, running backups, and protected and users' snapshots", async () => {
  const { harness, cluster, take, leftAfter } = setUp();
  const kept = [take(), take(BASE), take(sessionAt('a/2')), take({}, 'disk@mine')];
  harness.do({ type: 'protect', id: kept[0]!, isProtected: true });
  for (const labels of [{ tier: 'fast' }, sessionAt('a/1'), sessionAt('b/2'), sessionAt('removed/1')]) take(labels);
  harness.do({ type: 'expireNode', node: 'b', livenessEpoch: life(2), term: 1 });
  for (const id of kept) await removeIfUnused(cluster, id);
  expect(await leftAfter(2)).toEqual(kept);
});

it('gives a new snapshot one whole interval to get its label', async () => {
  const { harness, take, leftAfter } = setUp();
  const [slow, abandoned] = [take(), take()];
  expect(await leftAfter(1)).toEqual([slow, abandoned]);
  harness.do({ type: 'label', id: slow, labels: sessionAt('a/2') });
  expect(await leftAfter(1)).toEqual([slow]);
});

it('does not trust a copy of the registry that lacks the label', async () => {
  const { harness, cluster, take, leftAfter } = setUp();
  const id = take();
  cluster.barrier = async () => void harness.do({ type: 'label', id, labels: BASE });
  expect(await leftAfter(2)).toEqual([id]);
});

it.each([true, false])('removes only the bases together with their volume (leader: %s)', async (isLeader) => {
  const { harness, workers, take, leftAfter } = setUp();
  const all = [take(BASE), take(), take(sessionAt('a/2')), take(BASE, 'disk@mine')];
  expect(await leftAfter(0)).toEqual(all);
  workers.leaderChanged(isLeader);
  harness.do({ type: 'remove', id: DISK, epoch: harness.volume(DISK).epoch });
  expect(await leftAfter(0)).toEqual(isLeader ? all.slice(1) : all);
});

it.each([true, false])('keeps the base of a volume in the trash only if it is replaced (%s)', async (isReplaced) => {
  const { harness, take, leftAfter } = setUp();
  const base = take(BASE);
  if (isReplaced) harness.do({ type: 'markReplaced', id: DISK, replacement: { successor: 'new', replacedAt: NOON } });
  const removal = { removedAt: NOON, retentionMs: 1, blocks: null, isDrained: false };
  harness.do({ type: 'trash', id: DISK, epoch: harness.volume(DISK).epoch, ...removal });
  expect(await leftAfter(2)).toEqual(isReplaced ? [base] : []);
  harness.do({ type: 'purgeTrash', entries: [{ id: DISK, removedAt: NOON }], isExpiry: false });
  expect(await leftAfter(0)).toEqual([]);
});

it('removes nothing between a recovery and the adoption', async () => {
  const { harness, take, leftAfter } = setUp();
  const id = take();
  harness.do({ type: 'recover', incarnation: 1 });
  expect(await leftAfter(3)).toEqual([id]);
  harness.do({ type: 'endAdoption' });
  expect(await leftAfter(2)).toEqual([]);
});
