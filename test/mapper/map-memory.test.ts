/** Maps return their pages to the shared cache, and lookups finish whatever else the cache holds. */
import { expect, test } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { LEAF_FANOUT } from '../../src/mapper/core/leaf.ts';
import { END, MISSING, PagedTree } from '../../src/mapper/index.ts';
import { dirtyLeaves, Maps } from './map-support.ts';

const LOADED_BYTES = 64 << 10;
const LEAVES = 100;

/** Stores a map that exceeds the cache. Page reads fail after `maxReads`, which ends an endless lookup. */
async function storeMap(maxReads: number) {
  const maps = new Maps({ loadedBytes: LOADED_BYTES });
  const map = await maps.open();
  await dirtyLeaves(map, LEAVES);
  const root = await map.checkpoint();
  const readPage = maps.store.readPage.bind(maps.store);
  let reads = 0;
  maps.store.readPage = (...name) =>
    ++reads > maxReads ? Promise.reject(new ArchipelagoError('io-error', 'too many reads')) : readPage(...name);
  return { maps, map, openTree: () => new PagedTree(maps.store, root, maps.cache) };
}

test('a closed map releases its dirty pages, and does not seem empty', async () => {
  const maps = new Maps();
  const map = await maps.open();
  await dirtyLeaves(map, 10);
  await map.close();
  expect(maps.cache.loaded).toMatchObject({ bytes: 0, unwrittenBytes: 0 });
  expect([map.pages.generationOf(0), map.pages.blocks]).toEqual([MISSING, 10]);
  await expect(map.pages.nextAllocated(0)).rejects.toMatchObject({ code: 'stale-epoch' });
});

test('a map that fails to open releases the pages that it has replayed', async () => {
  const { maps, map } = await storeMap(15);
  await dirtyLeaves(map, 10, 1);
  await map.close();
  await expect(maps.open()).rejects.toMatchObject({ code: 'io-error' });
  expect(maps.cache.loaded.bytes).toBe(0);
});

test('a checkpoint shrinks the cache, even if no page is ever read', async () => {
  const { maps } = await storeMap(0);
  expect(maps.cache.loaded.bytes).toBeLessThanOrEqual(LOADED_BYTES);
});

test('a page stays loaded while the dirty pages of another map exceed the cache', async () => {
  const { maps, map, openTree } = await storeMap(2);
  await map.close();
  await dirtyLeaves(await maps.open(2), LEAVES);
  expect(maps.cache.loaded.unwrittenBytes).toBeGreaterThan(LOADED_BYTES);
  const tree = openTree();
  await tree.load(0);
  expect(tree.generationOf(0)).toBe(map.naming);
});

test('concurrent lookups finish although their paths exceed the cache', async () => {
  const { openTree } = await storeMap(1000);
  const indexes = Array.from({ length: 50 }, (_, leaf) => leaf * LEAF_FANOUT);
  expect(await Promise.all(indexes.map((index) => openTree().nextAllocated(index)))).toEqual(indexes);
});

test('a search for partial blocks reads each page once, although the map exceeds the cache', async () => {
  const tree = (await storeMap(LEAVES + 1)).openTree();
  let index = 0;
  while (tree.nextPartial(index) === MISSING) index = await tree.loadNextPartial(index);
  expect(tree.nextPartial(index)).toBe(END);
});
