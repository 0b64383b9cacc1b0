/** Scoped GC cycles over real maps. The fixture compares each deletion with a scan of all records. */
import { expect, it, vi } from 'vitest';
import { ScopedFixture } from '../../../chaos/fixtures/scoped-gc.ts';
import type { VolumeId } from '../../../src/base/index.ts';
import { MAX_REMOVALS } from '../../../src/registry/gc/removals.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { expectRefusal, NOON } from '../../registry/harness.ts';
import { aged, partial } from '../core/support.ts';

/** Volume `base` with blocks 0 and 1 in generation 1, and its snapshot. */
async function family(level?: number) {
  const fixture = new ScopedFixture(undefined, level);
  const base = fixture.create('base');
  return { fixture, base, snapshot: await fixture.fill(base, [0, 1], 'first') };
}

function scanState({ registry: { registry } }: ScopedFixture) {
  const { wanted, cycle, hasLeftovers } = registry.collection();
  return wanted > cycle ? 'wanted' : hasLeftovers ? 'leftovers' : 'none';
}

it('frees the blocks, pages and log of a volume, also those that only its journal names', async () => {
  const fixture = new ScopedFixture();
  const id = fixture.create('disk');
  await fixture.fill(id, [0, 5000]);
  await fixture.open(id);
  await fixture.write(id, 7);
  fixture.remove(id);
  expect(fixture.registry.reload().removals).toEqual(fixture.registry.registry.removals);
  expect(await fixture.collectRemovals()).toBe(true);
  expect([await fixture.stored(), await fixture.stored('page'), await fixture.store.readLog(id)]).toEqual([
    [],
    [],
    null,
  ]);
  expect([scanState(fixture), fixture.registry.reload().removals.size]).toEqual(['none', 0]);
});

it('removes a clone without listing the store or reading the maps of its relatives', async () => {
  const { fixture, snapshot } = await family();
  for (const name of ['one', 'two']) await fixture.fill(fixture.clone(snapshot, name), [0]);
  const before = await fixture.stored();
  fixture.remove(await fixture.fill(fixture.clone(snapshot, 'gone'), [0]));
  fixture.checksDeletions = false;
  await fixture.collectRemovals();
  expect(fixture.calls).toEqual(['readLog', 'readPage', 'remove', 'remove', 'removeLog']);
  expect([await fixture.stored(), scanState(fixture)]).toEqual([before, 'none']);
});

it('frees a whole family that is removed in one batch, the clone first', async () => {
  const { fixture, base, snapshot } = await family();
  const clone = await fixture.fill(fixture.clone(snapshot, 'clone'), [7]);
  for (const id of [clone, snapshot, base]) fixture.remove(id);
  expect(await fixture.collectRemovals()).toBe(true);
  expect([await fixture.stored(), await fixture.stored('page')]).toEqual([[], []]);
});

it('keeps what a descendant names at any depth, and leaves the last one of a family to the full scan', async () => {
  const { fixture, base, snapshot } = await family();
  const ancestors = [base, snapshot];
  for (let depth = 2; depth < 13; depth++) {
    const clone = fixture.clone(ancestors.at(-1)!, `clone${depth}`);
    ancestors.push(clone, await fixture.fill(clone, [depth], `snapshot${depth}`));
  }
  const last = fixture.clone(ancestors.at(-1)!, 'last');
  for (const id of ancestors) {
    fixture.remove(id);
    await fixture.collectRemovals();
  }
  expect(await fixture.stored()).toHaveLength(13);
  await fixture.collect();
  expect(scanState(fixture)).toBe('none');
  fixture.remove(last);
  await fixture.collectRemovals();
  expect(scanState(fixture)).toBe('leftovers');
  await fixture.collect();
  expect(await fixture.stored()).toEqual([]);
});

it('keeps a block that a revert has brought back, and frees the map from before the revert', async () => {
  const { fixture, base, snapshot } = await family();
  const later = await fixture.fill(base, [0], 'later');
  await fixture.open(base);
  await fixture.write(base, 9);
  await fixture.revert(base, snapshot);
  fixture.remove(snapshot);
  await fixture.collectRemovals();
  expect([await fixture.stored(), await fixture.store.readLog(base)]).toEqual([['1/0', '1/1', '3/0'], null]);
  fixture.remove(later);
  fixture.remove(base);
  await fixture.collectRemovals();
  expect([await fixture.stored(), scanState(fixture)]).toEqual([[], 'none']);
});

it('keeps the base of a partial block, and what only a journal mentions', async () => {
  const { fixture, base, snapshot } = await family();
  const clone = fixture.clone(snapshot, 'clone');
  const { naming: generation } = await fixture.open(clone);
  await fixture.createObject(clone, 0);
  await fixture.record(clone, partial(0, generation, 1));
  await fixture.write(clone, 1);
  await fixture.map(clone).checkpoint();
  await fixture.record(clone, { kind: 'absent', index: 0 });
  for (const id of [base, snapshot]) fixture.remove(id);
  await fixture.collectRemovals();
  expect(await fixture.stored()).toEqual(['1/0', '3/0', '3/1']);
});

it('frees a source with the last snapshot that reads a unit from it', async () => {
  const fixture = new ScopedFixture();
  const disk = fixture.create('disk');
  await fixture.open(disk);
  await fixture.write(disk, 0);
  const snapshots: VolumeId[] = [];
  for (const count of [1, 2, 3]) {
    snapshots.push(await fixture.snapshot(disk, `s${count}`));
    await fixture.createObject(disk, 0);
    await fixture.record(disk, aged(0, [[5], [6], [5]].slice(0, count)));
  }
  await fixture.release(disk);
  for (const id of snapshots) {
    expect(await fixture.stored()).toEqual(['1/0', '2/0', '3/0', '4/0']);
    fixture.remove(id);
    await fixture.collectRemovals();
  }
  expect(await fixture.stored()).toEqual(['1/0', '3/0', '4/0']);
});

it('waits for a snapshot in progress, which names blocks that its volume has dropped', async () => {
  const { fixture, base, snapshot } = await family();
  await fixture.open(base);
  const commit = await fixture.cut(base, 'pending');
  await fixture.write(base, 0, 1);
  await fixture.map(base).checkpoint();
  fixture.remove(snapshot);
  fixture.onLook = async (look) => void (look === 4 && commit());
  await fixture.collectRemovals();
  expect(await fixture.stored()).toEqual(expect.arrayContaining(['1/0', '1/1']));
});

it('counts a hidden snapshot, and a clone of its object, as descendants', async () => {
  const { fixture, base, snapshot } = await family();
  const { registry } = fixture;
  const { id, epoch } = registry.acquire(registry.do({ type: 'createTable', createdAt: NOON }).id, 'b').record;
  const hidden = registry.do({ type: 'keepSnapshot', id, epoch, snapshotId: snapshot, createdAt: NOON });
  for (const each of [base, snapshot]) fixture.remove(each);
  await fixture.collectRemovals();
  const [generation] = registry.do({ type: 'openUploads', id, epoch, count: 1 });
  const { root, sizeBytes, blockSizeBytes } = hidden;
  const clone = {
    type: 'cloneFile',
    generation: generation!,
    root,
    account: '',
    sizeBytes,
    blockSizeBytes,
    createdAt: NOON,
  } as const;
  registry.do({ ...clone, name: 'clone' });
  registry.do({ type: 'dropSnapshots', id, epoch, snapshots: [hidden.id] });
  await fixture.collectRemovals();
  expect(await fixture.stored()).toEqual(['1/0', '1/1']);
  expectRefusal(registry, { ...clone, name: 'late' }, 'conflict');
});

it('leaves families from before level 4 or from before a recovery to the full scan', async () => {
  const old = await family(3);
  old.fixture.raise(LATEST_LEVEL);
  const recovered = await family();
  recovered.fixture.remove(recovered.base);
  recovered.fixture.registry.do({ type: 'recover', incarnation: 1 });
  for (const { fixture, snapshot } of [old, recovered]) {
    fixture.remove(fixture.clone(snapshot, 'clone'));
    expect([fixture.registry.registry.removals.size, scanState(fixture)]).toEqual([0, 'wanted']);
  }
});

it('deletes no page while a full scan reads maps', async () => {
  const { fixture, base, snapshot } = await family();
  const pages = await fixture.stored('page');
  for (const id of [base, snapshot]) fixture.remove(id);
  fixture.isScanMarking = true;
  expect(await fixture.collectRemovals()).toBe(false);
  expect([await fixture.stored(), await fixture.stored('page'), scanState(fixture)]).toEqual([[], pages, 'leftovers']);
});

it('deletes nothing if a map of the scope is damaged, and leaves a damaged removed map to the full scan', async () => {
  const { fixture, base, snapshot } = await family();
  await fixture.store.removeLog(base);
  fixture.remove(snapshot);
  await expect(fixture.collectRemovals()).rejects.toMatchObject({ code: 'corrupt' });
  expect(await fixture.stored()).toEqual(['1/0', '1/1']);
  fixture.remove(base);
  expect([await fixture.collectRemovals(), scanState(fixture)]).toEqual([false, 'leftovers']);
});

it('a full scan drops the removal records from before its start, and their number has a limit', () => {
  const fixture = new ScopedFixture();
  const { registry } = fixture;
  fixture.remove(fixture.create('before'));
  const { cycle } = fixture.begin();
  const during = fixture.create('during');
  fixture.remove(during);
  registry.do({ type: 'finishCollection', cycle, finishedAt: NOON, freedObjects: 0, freedBytes: 0, error: null });
  expect([...registry.registry.removals.keys()]).toEqual([during]);
  const state = registry.registry['state'];
  for (let id = 1; id < MAX_REMOVALS; id++) state['removedMaps'].set(-id as VolumeId, state.removals.get(during)!);
  fixture.remove(fixture.create('beyond'));
  expect([state.removals.size, scanState(fixture)]).toEqual([MAX_REMOVALS, 'wanted']);
});

it('deletes the root page last, so that an interrupted cycle finds the others again', async () => {
  const fixture = new ScopedFixture();
  const id = await fixture.fill(fixture.create('disk'), [0, 5000]);
  const root = await (await fixture.open(id)).checkpoint();
  fixture.remove(id);
  const remove = vi.spyOn(fixture.store, 'remove');
  await fixture.collectRemovals();
  const pages = remove.mock.calls.flatMap(([kind, names]) => (kind === 'page' ? names : []));
  expect(pages.slice(1).at(-1)).toEqual({ generation: root?.generation, index: root?.sequence });
});
