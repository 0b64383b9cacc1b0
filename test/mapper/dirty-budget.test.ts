/** The unwritten pages of all maps stay within their budget, also while checkpoints are slow or fail. */
import { beforeEach, expect, test, vi } from 'vitest';
import { ArchipelagoError, nextTurn } from '../../src/base/index.ts';
import { LEAF_FANOUT } from '../../src/mapper/core/leaf.ts';
import type { OpenMap } from '../../src/mapper/index.ts';
import { dirtyLeaves, Maps } from './map-support.ts';

/** About 70 of the leaves that `dirtyLeaves` creates. */
const LIMIT_BYTES = 64 << 10;
/** The last admitted change, and the references that a checkpoint adds to the root. */
const SLACK_BYTES = 8 << 10;
const FULL = new ArchipelagoError('no-space', 'planted');

let maps: Maps;
let map: OpenMap;

beforeEach(async () => {
  maps = new Maps({ dirtyBytes: LIMIT_BYTES });
  map = await maps.open();
});

const failPages = () => vi.spyOn(map.store, 'writePage').mockRejectedValue(FULL);

test('changes fail with the error of the checkpoint at the limit, and continue once it succeeds', async () => {
  const failing = failPages();
  await expect(dirtyLeaves(map, 200)).rejects.toBe(FULL);
  expect(maps.cache.loaded.unwrittenBytes).toBeLessThan(LIMIT_BYTES + SLACK_BYTES);
  const { blocks } = map.pages;
  failing.mockRestore();
  await dirtyLeaves(map, 200, 1);
  await map.close();
  expect((await maps.open()).pages.blocks).toBe(blocks + 200);
});

test('flushes, discards and other maps continue while a map is refused', async () => {
  failPages();
  await expect(dirtyLeaves(map, 200)).rejects.toBe(FULL);
  const results = await Promise.allSettled([
    dirtyLeaves(map, 1, 1),
    map.recordChange({ kind: 'absent', index: 0 }),
    map.flush(),
    dirtyLeaves(await maps.open(2), 10),
  ]);
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled', 'fulfilled']);
});

test('discards have a limit too', async () => {
  await dirtyLeaves(map, 200);
  await map.checkpoint();
  failPages();
  const discardAll = async () => {
    for (let leaf = 0; leaf < 200; leaf++) await map.recordChange({ kind: 'absent', index: leaf * LEAF_FANOUT });
  };
  await expect(discardAll()).rejects.toBe(FULL);
  expect(maps.cache.loaded.unwrittenBytes).toBeLessThan(2 * LIMIT_BYTES + SLACK_BYTES);
});

test('changes wait for a slow checkpoint, and a drain waits for them', async () => {
  const slow = Promise.withResolvers<void>();
  const writePage = map.store.writePage.bind(map.store);
  map.store.writePage = (...page) => slow.promise.then(() => writePage(...page));
  const writing = dirtyLeaves(map, 200);
  await nextTurn();
  expect(maps.cache.loaded.unwrittenBytes).toBeLessThan(LIMIT_BYTES + SLACK_BYTES);
  const { blocks } = map.pages;
  const drained = map.drain();
  slow.resolve();
  await drained;
  expect(map.pages.blocks).toBeGreaterThan(blocks);
  await writing;
});

test('the map with the most dirty pages is checkpointed, even if it is idle', async () => {
  await dirtyLeaves(map, 25);
  const busy = await maps.open(2);
  await dirtyLeaves(busy, 10);
  await nextTurn();
  expect([map.pages.tree.hasDirty, busy.pages.tree.hasDirty]).toEqual([false, true]);
});

// Counterexample: a handover has passed the page sequence on, and both owners write pages with the same ids.
test('a drained map is not checkpointed', async () => {
  await dirtyLeaves(map, 25);
  await map.drain();
  const { pageSequence } = map;
  await dirtyLeaves(await maps.open(2), 100);
  await nextTurn();
  expect(map.pageSequence).toBe(pageSequence);
});
