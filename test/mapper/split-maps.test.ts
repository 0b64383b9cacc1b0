/** Open maps with entries in extent form: replay, preload, garbage collection, and the space of their pages. */
import { expect, test } from 'vitest';
import { ScopedFixture } from '../../chaos/fixtures/scoped-gc.ts';
import { type Generation, nextTurn, Prng } from '../../src/base/index.ts';
import { withUnits } from '../../src/mapper/core/entry.ts';
import { entryChange } from '../../src/mapper/core/types.ts';
import { MISSING, type OpenMap, PagedTree } from '../../src/mapper/index.ts';
import { aged, plain } from './core/support.ts';
import { Maps } from './map-support.ts';

const every = (stride: number, length: number) => Array.from({ length }, (_, at) => at * stride);
const age = (map: OpenMap, indexes: number[], units = [1]) =>
  Promise.all(indexes.map((index) => map.recordChange(aged(index, [units]))));

test('a takeover loads the pages for its replay concurrently, and each only once', async () => {
  const maps = new Maps({ leafBytes: 100 });
  const map = await maps.open();
  await age(map, every(64, 32));
  await map.checkpoint();
  await age(map, every(64, 32), [2]);
  await map.close();
  const readPage = maps.store.readPage.bind(maps.store);
  let [reads, inFlight, peak] = [0, 0, 0];
  maps.store.readPage = async (...name) => {
    reads++;
    peak = Math.max(peak, ++inFlight);
    await nextTurn();
    inFlight--;
    return readPage(...name);
  };
  await maps.open();
  expect({ reads, peak }).toEqual({ reads: 1 + 2 + 32, peak: 16 });
});

test('a preload includes the parts of split leaves, up to its limit', async () => {
  const maps = new Maps({ leafBytes: 100 });
  const map = await maps.open();
  await age(map, every(64, 640));
  const tree = new PagedTree(maps.store, await map.checkpoint(), maps.cache);
  await tree.preload(64 * 640);
  expect(every(64, 640).filter((index) => tree.generationOf(index) !== MISSING)).toHaveLength(512);
});

test('a short journal that has dirtied many bytes is checkpointed before a snapshot point', async () => {
  const map = await new Maps().open();
  await age(map, every(1, 8192));
  await map.checkpoint();
  await age(map, [0], [2]);
  await map.shortenJournal();
  expect(map.pages.tree.hasDirty).toBe(true);
  await age(map, every(1024, 8), [2]);
  await map.shortenJournal();
  expect(map.pages.tree.hasDirty).toBe(false);
});

test('GC keeps what a split leaf refers to, frees superseded parts, and frees all after a removal', async () => {
  const fixture = new ScopedFixture();
  const id = fixture.create('disk');
  const blocks = every(4, 256);
  await fixture.fill(id, blocks);
  const map = await fixture.open(id);
  for (const index of blocks) await fixture.createObject(id, index);
  await age(map, blocks, every(2, 64));
  await map.checkpoint();
  await fixture.record(id, plain(0, 2));
  await fixture.release(id);
  const count = async () => [(await fixture.stored()).length, (await fixture.stored('page')).length];
  await fixture.collect();
  expect(await count()).toEqual([511, 17]);
  fixture.remove(id);
  await fixture.collectRemovals();
  expect(await count()).toEqual([0, 0]);
});

test('30 snapshots and takeovers with writes scattered over 64 GiB add at most 8 MiB of pages', async () => {
  const [maps, prng, blocks] = [new Maps(), new Prng(1), 16_384];
  let map = await maps.open();
  await Promise.all(every(1, blocks).map((index) => map.recordChange(plain(index, 1))));
  await map.checkpoint();
  let allocatedBytes = 0;
  for (let day = 1; day <= 30; day++) {
    for (let write = 0; write < 64; write++) {
      const [index, first] = [prng.below(blocks), prng.below(1024)];
      await map.pages.load(index);
      const own = { generation: map.naming, index };
      await map.recordChange(
        entryChange(index, withUnits(map.pages.entryOf(index)!, own, [{ first, end: first + 1 }])),
      );
    }
    await map.close();
    map = await maps.open();
    await (await map.createSnapshotPoint((1000 + day) as Generation)).durable;
  }
  for await (const names of maps.store.list('page', () => true))
    for (const { generation, index } of names)
      allocatedBytes += Math.ceil((await maps.store.readPage(generation, index)).byteLength / 4096) * 4096;
  expect(allocatedBytes).toBeLessThanOrEqual(8 << 20);
});
