/** Staged volumes, their hidden snapshots, and their publication. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import type { StagingSource } from '../../../src/registry/recovery/restores.ts';
import { publication } from '../arbitrary.ts';
import { id, MIB, NOON, ownedDisk } from '../harness.ts';

const version = versionOf(LATEST_LEVEL);

function staged() {
  const harness = ownedDisk();
  for (const node of ['a', 'b']) harness.startNode(node, { version });
  for (let level = 2; level <= LATEST_LEVEL; level++) harness.do({ type: 'raiseLevel', level });
  const importer = { node: 'a', livenessEpoch: harness.registry.node('a')!.livenessEpoch };
  const stage = (name: string, source: StagingSource) =>
    harness.do({ type: 'stageVolume', name, source, hasOrigin: false, image: null, importer, createdAt: NOON });
  const volume = stage('hidden', { sizeBytes: MIB, blockSizeBytes: MIB });
  harness.acquire(volume.id, 'a');
  return { harness, stage, volume, snapshot: harness.snapshot(volume.id, 'hidden@1') };
}

it("removes what is hidden at its importer's restart, and keeps a published clone in the GC scope", () => {
  const { harness, stage, volume, snapshot } = staged();
  const clone = stage('clone', { snapshotId: snapshot.id });
  harness.do({ type: 'publishVolumes', members: [publication({ id: clone.id, name: 'vm' })] });
  harness.startNode('a', { version });
  expect(harness.reload().byIds([volume.id, snapshot.id, clone.id])).toMatchObject([
    { name: 'vm', originId: null, gcScope: { path: [volume.id, clone.id] } },
  ]);
});

it('publishes all or none, once, and only to the same tenant', () => {
  const { harness, volume, snapshot } = staged();
  harness.do({ type: 'identifyAccounts', accounts: [{ name: 'acme', accountId: 'now' }] });
  const publish = (name: string, accountId: string) => ({
    type: 'publishVolumes' as const,
    members: [
      publication({ id: snapshot.id, name: 'db@1' }),
      { ...publication({ id: volume.id, name }), accountId, labels: { 'archipelago/account': 'acme' } },
    ],
  });
  harness.refuse(publish(harness.volume(id(1)).name, 'now'), 'exists');
  harness.refuse(publish('db', 'earlier'), 'conflict', /earlier tenant/);
  expect(harness.do(publish('db', 'now'))).toMatchObject([{ importer: null, originId: volume.id }, { name: 'db' }]);
  harness.refuse(publish('db', 'now'), 'conflict', /not being restored/);
});

it('skips the ids of a lost cluster once, and stays within its incarnation', () => {
  const { harness } = staged();
  const ids = [42, 42, 2 ** 32 + 200_001, 2 ** 32 - 1].map((lastForeignId, place) => {
    harness.do({ type: 'skipVolumeIds', lastForeignId });
    return harness.create(`new${place}`).id;
  });
  expect(ids).toEqual([200_000, 200_001, 400_000, 2 ** 31]);
});
