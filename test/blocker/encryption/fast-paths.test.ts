/** The properties of a driver's calls that its speed depends on, and that an encrypted store must keep. */
import { beforeEach, expect, it, vi } from 'vitest';
import { isPageAligned, pageAlignedBytes } from '../../../src/base/index.ts';
import { encryptStore, type NodeStore, openMemoryStore, storeCall } from '../../../src/blocker/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import {
  expectBytes,
  generationOf,
  joined,
  owner,
  pattern,
  readOf,
  volumeId,
  zeros,
} from '../../contract/store-support.ts';

const generation = generationOf(7);

let driver: NodeStore;
let store: NodeStore;
beforeEach(() => {
  driver = openMemoryStore();
  store = encryptStore(driver, new MasterKey());
});

it('passes a block page-aligned exactly if the caller does, because that selects direct I/O', async () => {
  const writeBlock = vi.spyOn(driver, 'writeBlock');
  for (const [index, bytes] of [pageAlignedBytes(65_536), zeros(65_536), zeros(4096)].entries())
    await store.writeBlock(generation, index, bytes);
  expect(writeBlock.mock.calls.map(([, , bytes]) => isPageAligned(bytes))).toEqual([true, false, false]);
});

it('reuses the buffer of a block only after its write, and pads it with zeros', async () => {
  const blocks = [pattern(1, 8192), pattern(2, 8192), pattern(3, 8000)];
  const gate = Promise.withResolvers<void>();
  const write = driver.writeBlock.bind(driver);
  const writeBlock = vi.spyOn(driver, 'writeBlock');
  writeBlock.mockImplementation((...block) => gate.promise.then(() => write(...block)));
  const writes = [0, 1].map((index) => store.writeBlock(generation, index, blocks[index]!));
  gate.resolve();
  await Promise.all(writes);
  await store.writeBlock(generation, 2, blocks[2]!);
  expect(new Set(writeBlock.mock.calls.map(([, , bytes]) => bytes.buffer)).size).toBe(2);
  for (const [index, bytes] of blocks.entries())
    expectBytes(
      await readOf(store.immutableObject(generation, index), 0, 8192),
      joined(bytes, zeros(8192 - bytes.length)),
    );
});

it("reads in one operation into the caller's buffers, with its volume and its hint for caches", async () => {
  await store.writeBlock(generation, 0, pattern(1, 8192));
  const stored = driver.immutableObject(generation, 0);
  const [read, readRanges] = [vi.spyOn(stored, 'read'), vi.spyOn(stored, 'readRanges')];
  const open = vi.spyOn(driver, 'immutableObject').mockReturnValue(stored);
  const object = store.immutableObject(generation, 0, volumeId(3));
  expect(open).toHaveBeenCalledWith(generation, 0, 3);

  const ranges = [512, 4096].map((offset) => ({ offset, bytes: zeros(1024) }));
  await storeCall((waiter) => object.read(0, ranges[0]!.bytes, waiter), true);
  expect(read.mock.calls[0]![1]).toBe(ranges[0]!.bytes);
  expect(read.mock.calls[0]![2].isScan).toBe(true);
  await storeCall((waiter) => object.readRanges(ranges, waiter));
  expect(readRanges.mock.calls.map(([passed, { isScan }]) => [passed === ranges, isScan])).toEqual([[true, false]]);
});

it('completes an operation at once if the driver does', async () => {
  const object = (await owner(store)).object(generation, 0);
  const [data, into, waiter] = [pattern(1, 1024), zeros(1024), { storeDone: () => expect.unreachable() }];
  expect(object.create(0, zeros(512), waiter)).toBe(true);
  expect(object.write(0, data, waiter)).toBe(true);
  expect(object.read(0, into, waiter)).toBe(true);
  expectBytes(into, data);
});
