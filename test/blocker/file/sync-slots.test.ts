/** The share of libuv's thread pool that flushes may take. */
import { afterEach, expect, it } from 'vitest';
import { defaultSyncLimits } from '../../../src/blocker/file/sync/slots.ts';
import type { VolumeStore } from '../../../src/blocker/index.ts';
import { done, expectCode, generationOf, owner, pattern } from '../../contract/store-support.ts';
import { waitFor } from '../../support/wait.ts';
import { FaultySyncs, freshDirectory, openFiles, removeDirectory } from '../support.ts';

const directory = freshDirectory();
afterEach(() => removeDirectory(directory));

it('is bounded for all volumes together, and a failed sync returns its slot', async () => {
  const syncs = new FaultySyncs();
  const store = await openFiles(directory, { files: syncs.files, syncParallelism: 2, syncSlots: 3 });
  const volumes: VolumeStore[] = [];
  for (const id of [1, 2, 3, 4]) {
    const volume = await owner(store, id);
    await volume.sync();
    for (const index of [0, 1, 2])
      await done((waiter) => volume.object(generationOf(id), index).create(0, pattern(index, 512), waiter));
    volumes.push(volume);
  }
  syncs.holding = /^data .*blocks/;
  syncs.failing = /^data .*blocks\/0+[12]\//;
  const flushes = volumes.map((volume) => (volume.volume <= 2 ? expectCode(volume.sync(), 'io-error') : volume.sync()));
  await waitFor(() => expect(syncs.heldCount).toBeGreaterThanOrEqual(3));
  await volumes[3]?.syncJournal();
  expect(syncs.heldCount).toBe(3);
  syncs.resume();
  await Promise.all(flushes);
  await store.close();
});

it('follows the size of the pool', () => {
  expect([4, 16].map((threads) => defaultSyncLimits(threads))).toEqual([
    { perVolume: 4, total: 4 },
    { perVolume: 8, total: 12 },
  ]);
});
