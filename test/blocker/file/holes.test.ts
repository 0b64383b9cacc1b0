/** The space that zeroing uses and frees on a disk: it fills no hole, and it truncates at the end of the file. */
import { statSync } from 'node:fs';
import { expect, it } from 'vitest';
import { objectPath } from '../../../src/blocker/file/layout.ts';
import {
  done,
  expectBytes,
  generationOf,
  joined,
  owner,
  pattern,
  readOf,
  zeros,
} from '../../contract/store-support.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const KIB = 1024;
const generation = generationOf(1);

it('zeroing fills no hole, for any range', async () => {
  const directory = freshDirectory();
  const store = await openFiles(directory);
  const volume = await owner(store);
  const object = volume.object(generation, 1);
  const allocatedBytes = () => statSync(objectPath(directory, generation, 1)).blocks * 512;
  await done((waiter) => object.create(4092 * KIB, pattern(1, 4 * KIB), waiter));
  await done((waiter) => object.write(2048 * KIB + 100, pattern(2, 64 * KIB), waiter));
  await volume.sync();
  const before = allocatedBytes();
  expect(before).toBeLessThan(200 * KIB);
  for (const [from, to] of [
    [0, 2048 * KIB],
    [3000 * KIB + 3, 3000 * KIB + 600],
    [2112 * KIB + 100, 4092 * KIB],
    [2048 * KIB + 7 * KIB, 2048 * KIB + 9 * KIB + 1],
  ] as const)
    await done((waiter) => object.zero(from, to - from, waiter));
  await volume.sync();
  expect(allocatedBytes()).toBe(before);
  const middle = joined(zeros(100), pattern(2, 64 * KIB));
  middle.fill(0, 7 * KIB, 9 * KIB + 1);
  expectBytes(await readOf(object, 2048 * KIB, middle.byteLength), middle);
  expectBytes(await readOf(object, 0, 2048 * KIB), zeros(2048 * KIB));
  expectBytes(await readOf(object, 4092 * KIB, 4 * KIB), pattern(1, 4 * KIB));
  await done((waiter) => object.zero(1024 * KIB, 3072 * KIB, waiter));
  await volume.sync();
  expect(allocatedBytes()).toBe(0);
  await store.close();
  removeDirectory(directory);
});
