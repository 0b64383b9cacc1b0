/** The readers of stored maps distinguish the index of a block from that of its block object. */
import { expect, it } from 'vitest';
import { GcFixture } from '../../chaos/fixtures/gc.ts';
import type { Epoch, Generation, VolumeId } from '../../src/base/index.ts';
import { openMemoryStore } from '../../src/blocker/index.ts';
import { BlockMap } from '../../src/mapper/core/block-map.ts';
import { type BlockEntry, MapBuilder, objectsOf, searchFor, storedJournal } from '../../src/mapper/index.ts';
import { blocksOf } from '../../src/recovery/log-inspection.ts';
import { checkMap } from '../../src/volume/inspection/check.ts';
import { Segment, volume } from '../mapper/core/segments.ts';
import { aged, agedEntry, placedPartial } from '../mapper/core/support.ts';

const generation = 1 as Generation;

it('a check and an adoption look up the object of a placed entry, and measure the disk by its blocks', async () => {
  const store = openMemoryStore();
  const builder = new MapBuilder(2 as Generation);
  for (const block of [0, 2]) builder.add(block, { generation, index: 900 });
  const { pages, root } = builder.checkpoint();
  const { store: log } = await store.takeOver(1 as VolumeId, 1 as Epoch, true);
  for (const page of pages) await log.writePage(page.generation, page.sequence, page.bytes);
  const check = async (blocks: number) =>
    (await checkMap(store, { root, sizeBytes: blocks << 16, blockSizeBytes: 1 << 16, writtenElsewhere: new Map() }))
      .problems;
  expect(await check(3)).toEqual([0, 2].map((block) => `block ${block}: its object 900 of generation 1 is missing`));
  await store.writeBlock(generation, 900, Buffer.from('data'));
  expect([await check(3), await check(2)]).toEqual([[], ['block 2: beyond the end of the volume']]);
  expect(await blocksOf(store, { id: null, root })).toMatchObject({ blocks: 3, problem: null });
});

it('a check and an adoption look up each source, and the check counts each block once', async () => {
  const store = openMemoryStore();
  const map = new BlockMap(null);
  await store.writeBlock(generation, 900, Buffer.from('data'));
  for (let block = 0; block < 12; block++) {
    map.apply(aged(block, [[1], [2], [3]], 900));
    for (const own of block === 5 ? [3, 4] : [2, 3, 4])
      await store.writeBlock(own as Generation, block, Buffer.from('data'));
  }
  const { pages, root } = map.checkpoint(4 as Generation, 1);
  const { store: log } = await store.takeOver(1 as VolumeId, 1 as Epoch, true);
  for (const page of pages) await log.writePage(page.generation, page.sequence, page.bytes);
  const progress: number[] = [];
  const { problems } = await checkMap(
    store,
    { root, sizeBytes: 11 << 16, blockSizeBytes: 1 << 16, writtenElsewhere: new Map() },
    { signal: new AbortController().signal, progress: (done) => progress.push(done) },
  );
  expect(problems).toEqual([
    'block 5: its object of generation 2 is missing',
    'block 11: beyond the end of the volume',
  ]);
  expect(progress).toEqual([0, 4, 8, 12]);
  expect(await blocksOf(store, { id: null, root })).toMatchObject({ blocks: 12, problem: problems[0] });
});

it('a search returns the current entries over a base, from the journal and from the tree', async () => {
  const fixture = new GcFixture();
  const id = fixture.create('disk');
  const map = await fixture.open(id);
  for (const block of [0, 1, 2]) await map.recordChange(aged(block, [[1]], 900 + (block >> 1)));
  await map.checkpoint();
  await map.recordChange(aged(1, [[1], [2]], 900));
  const partials: BlockEntry[] = [];
  await searchFor(fixture.store, [{ generation, index: 900 }])(null, id, partials);
  expect(partials).toEqual([agedEntry(1, [[1], [2]], 900), agedEntry(0, [[1]], 900)]);
});

it('a stored journal names the base of a partial block by its own index', () => {
  const segments = [new Segment(1).append([placedPartial(3, 2, 1, 900)]).found];
  const { blocks } = storedJournal({ epoch: 1 as Epoch, header: null, segments }, volume);
  expect(Array.from(blocks, ([block, entry]) => [block, objectsOf(entry)])).toEqual([
    [
      3,
      [
        { generation: 2, index: 3 },
        { generation: 1, index: 900 },
      ],
    ],
  ]);
});
