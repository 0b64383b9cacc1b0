/** The file system calls behind operations on several ranges. */
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { objectPath } from '../../../src/blocker/file/layout.ts';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { done, expectBytes, generationOf, joined, owner, pattern, zeros } from '../../contract/store-support.ts';
import { systemError } from '../../support/system-errors.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const KIB = 1024;
const generation = generationOf(1);

async function createShared(content: Uint8Array) {
  const directory = freshDirectory();
  const files = { ...systemFiles, read: vi.fn(systemFiles.read), write: vi.fn(systemFiles.write) };
  const store = await openFiles(directory, { sharedDirectory: true, files });
  onTestFinished(() => store.close().then(() => removeDirectory(directory)));
  const object = (await owner(store)).object(generation, 1);
  await done((waiter) => object.create(0, content, waiter));
  for (const call of [files.read, files.write]) call.mockClear();
  return { store, object, files, path: objectPath(directory, generation, 1) };
}

it('joins the small reads that are near each other in a shared directory', async () => {
  const { object, files } = await createShared(pattern(1, 1024 * KIB));
  const ranges = [0, 8, 100, 400, 408, 700].map((at) => ({
    offset: at * KIB,
    bytes: zeros((at === 408 ? 256 : 4) * KIB),
  }));
  await done((waiter) => object.readRanges(ranges, waiter));
  expect(files.read.mock.calls.map(([, , , length]) => length / KIB)).toEqual([104, 4, 256, 4]);
});

it('does not split the fence copy of a file without holes at each page of zeros', async () => {
  const { object, files } = await createShared(joined(pattern(1, 4 * KIB), zeros(8 * KIB), pattern(2, 4 * KIB)));
  await done((waiter) => object.fence(waiter));
  expect(files.write.mock.calls.length).toBeLessThanOrEqual(1);
});

it('restores zeros over unreadable sectors', async () => {
  const { store, object, files, path } = await createShared(pattern(1, 12 * KIB));
  files.read.mockImplementation((...call) => call[5](Object.assign(new Error('injected'), { code: 'EIO' }), 0));
  const content = joined(zeros(8 * KIB), pattern(2, 4 * KIB));
  await store.restoreBlock(object, content);
  expectBytes(readFileSync(path), content);
});

it('reads around a bad sector in a gap, and zeroes one without its content', async () => {
  const content = pattern(1, 12 * KIB);
  const { object, files, path } = await createShared(content);
  files.read.mockImplementation((fd, into, at, length, position, callback) => {
    if (position > 5 * KIB || position + length <= 5 * KIB) systemFiles.read(fd, into, at, length, position, callback);
    else process.nextTick(callback, systemError('EIO'), 0);
  });
  const ranges = [0, 8 * KIB].map((offset) => ({ offset, bytes: zeros(4 * KIB) }));
  await done((waiter) => object.readRanges(ranges, waiter));
  for (const { offset, bytes } of ranges) expectBytes(bytes, content.subarray(offset, offset + 4 * KIB));
  const damaged = ranges.with(1, { offset: 5 * KIB, bytes: zeros(KIB) });
  await expect(done((waiter) => object.readRanges(damaged, waiter))).rejects.toMatchObject({ code: 'io-error' });
  await done((waiter) => object.zero(4 * KIB, 4 * KIB, waiter));
  expectBytes(readFileSync(path), content.fill(0, 4 * KIB, 8 * KIB));
});
