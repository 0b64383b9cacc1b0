/** Adoption of an earlier incarnation's volumes from a registry backup. */
import { expect, it } from 'vitest';
import { LATEST_LEVEL, versionOf } from '../../../src/registry/levels.ts';
import { INCARNATION_RANGE } from '../../../src/registry/recovery/recovery.ts';
import { epoch, GIB, id, life, NOON, RegistryHarness } from '../harness.ts';

/** Two volumes and a snapshot. The cluster recovers from a backup that predates the second volume and the snapshot. */
function lost() {
  const [before, after] = [new RegistryHarness(), new RegistryHarness()];
  for (const harness of [before, after]) {
    harness.startNode('a', { version: versionOf(LATEST_LEVEL) });
    harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    harness.create('known');
  }
  const { id: made } = before.create('made');
  const { record, generation } = before.acquire(made, 'a');
  before.do({ type: 'rename', id: id(1), name: 'renamed' });
  before.do({ type: 'resize', id: id(1), epoch: epoch(0), sizeBytes: 2 * GIB, shrink: false });
  const snapshot = before.do({
    type: 'snapshot',
    id: made,
    epoch: record.epoch,
    generation: before.do({ type: 'reserveGeneration', id: made, epoch: record.epoch }),
    name: 'monday',
    root: { generation, sequence: 1, checksum: 2, blocks: 3 },
    createdAt: NOON,
  });
  after.do({ type: 'recover', incarnation: 1 });
  const records = [id(1), made, snapshot.id].map((volume) => before.volume(volume));
  return { after, records, snapshot, made };
}

it('restores newer volumes with the same ids and no owner', () => {
  const { after, records, snapshot, made } = lost();
  for (const volume of records) after.do({ type: 'adopt', volume });
  expect(after.volume(id(1))).toMatchObject({ name: 'renamed', sizeBytes: 2 * GIB });
  expect(after.volume(made)).toMatchObject({
    name: 'made',
    owner: null,
    epoch: INCARNATION_RANGE,
    clean: false,
    openGenerations: [],
  });
  expect(after.volume(snapshot.id)).toEqual(snapshot);
  const again = [...after.registry.volumes()];
  for (const volume of records) after.do({ type: 'adopt', volume });
  expect([...after.registry.volumes()]).toEqual(again);
  expect(after.create('new').id).toBe(INCARNATION_RANGE);
});

it('never shrinks a volume or assigns a name twice', () => {
  const { after, records } = lost();
  after.do({ type: 'resize', id: id(1), epoch: epoch(INCARNATION_RANGE), sizeBytes: 3 * GIB, shrink: false });
  after.create('made');
  after.do({ type: 'adopt', volume: records[0]! });
  expect(after.volume(id(1)).sizeBytes).toBe(3 * GIB);
  after.refuse({ type: 'adopt', volume: records[1]! }, 'exists');
});

it('refuses volumes of this incarnation and unfinished imports', () => {
  const { after, records } = lost();
  const [, made] = records;
  after.refuse(
    { type: 'adopt', volume: { ...made!, id: id(INCARNATION_RANGE) } },
    'invalid-argument',
    /no earlier incarnation/,
  );
  after.refuse({ type: 'adopt', volume: { ...made!, importer: 'a' } }, 'invalid-argument', /import/);
});

it('ends by resuming GC, which may delete volumes that were not adopted', () => {
  const { after, records } = lost();
  after.do({ type: 'adopt', volume: records[0]! });
  expect(after.do({ type: 'endAdoption' })).toMatchObject({ wanted: 1, cycle: 0 });
  expect(after.registry.collection()).not.toHaveProperty('suspended');
  after.refuse({ type: 'adopt', volume: records[1]! }, 'conflict', /may have been removed/);
  after.do({ type: 'adopt', volume: { ...records[0]!, name: 'late' } });
  expect(after.volume(id(1)).name).toBe('renamed');
  expect(after.do({ type: 'beginCollection', node: 'a', livenessEpoch: life(1), startedAt: NOON }).cycle).toBe(1);
});
