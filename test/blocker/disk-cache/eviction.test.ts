/** What enters the disk cache, and what stays in it. */
import { expect, it } from 'vitest';
import { geometryOf } from '../../../src/blocker/disk-cache/segment.ts';
import { SlotTable } from '../../../src/blocker/disk-cache/slot-table.ts';
import type { BlockObject } from '../../../src/blocker/index.ts';
import { done, expectBytes, generationOf, pattern, readOf } from '../../contract/store-support.ts';
import { CacheFixture, CHUNK, MIB } from './support.ts';

async function scan(object: BlockObject, sizeBytes: number, stepBytes: number): Promise<void> {
  for (let at = 0; at < sizeBytes; at += stepBytes) await readOf(object, at, stepBytes);
}

it('stays within its size, evicts the oldest data, and keeps data that is read again', async () => {
  const fixture = await CacheFixture.start();
  const [hot, cold] = [await fixture.image(1), await fixture.image(2)];
  await fixture.hitRatio(hot.object, hot.bytes);
  await fixture.hitRatio(cold.object, cold.bytes);
  for (let index = 3; index < 23; index++) {
    const { object, bytes } = await fixture.image(index, MIB / 2);
    expect(await fixture.hitRatio(object, bytes)).toBe(0);
    await fixture.hitRatio(object, bytes);
    expect(await fixture.hitRatio(hot.object, hot.bytes)).toBe(1);
    await fixture.pass();
    expect(fixture.disk.usedBytes).toBeLessThanOrEqual(4 * MIB);
  }
  expect(fixture.cache.status().usedBytes).toBeGreaterThan(3.7 * MIB);
  expect(await fixture.hitRatio(cold.object, cold.bytes)).toBe(0);
});

it('admits only repeated reads once it is full of data that was read', async () => {
  const fixture = await CacheFixture.start();
  const old = await fixture.image(1, 5 * MIB);
  await fixture.hitRatio(old.object, old.bytes);
  await fixture.pass();
  const { object, bytes } = await fixture.image(2, 4 * CHUNK);
  for (const isHit of [false, false, true]) expect(await fixture.isHit(object, 0, bytes)).toBe(isHit);
});

it('serves a frequently read chunk from memory, but not once its slot has another chunk', async () => {
  const fixture = await CacheFixture.start();
  for (const index of [1, 2]) {
    const { object, bytes } = await fixture.image(index, CHUNK);
    await readOf(object, 0, CHUNK);
    await fixture.pass();
    for (let count = 0; count < 20; count++) expect(await fixture.isHit(object, 0, bytes)).toBe(true);
    const into = new Uint8Array(CHUNK);
    expect(object.read(0, into, { storeDone: () => undefined })).toBe(true);
    expectBytes(into, bytes);
    fixture.cache.evictAll();
    await fixture.pass(2000);
  }
});

it("keeps the guests' data during backups, scans and large writes of several times its size", async () => {
  const fixture = await CacheFixture.start();
  const guest = await fixture.image(1, 2 * MIB);
  await fixture.hitRatio(guest.object, guest.bytes);
  const owner = await fixture.own();
  for (let index = 2; index < 8; index++) {
    await scan((await fixture.image(index, 4 * MIB)).object, 4 * MIB, index % 2 === 0 ? MIB : 64 << 10);
    await done((waiter) => owner.object(generationOf(5), index).create(0, pattern(index, 2 * MIB), waiter));
    await fixture.image(100 + index, 2 * MIB);
    const backup = fixture.store.immutableObject(generationOf(1), 100 + index);
    // The reads of a fragmented source, and then two runs that read everything.
    for (let at = 0; at < 2 * MIB; at += 2 * CHUNK) await readOf(backup, at, CHUNK);
    for (let run = 0; run < 2; run++) await scan(backup, 2 * MIB, MIB);
  }
  expect(await fixture.hitRatio(guest.object, guest.bytes)).toBe(1);
});

it("caches a guest's large read and a snapshot's small one when they are repeated", async () => {
  const fixture = await CacheFixture.start();
  const { object, bytes } = await fixture.image(1, MIB / 2);
  const small = (await fixture.image(2, CHUNK)).bytes;
  const snapshot = fixture.store.immutableObject(generationOf(1), 2);
  for (const isHit of [false, false, true]) {
    expect(await fixture.isHit(object, 0, bytes)).toBe(isHit);
    expect(await fixture.isHit(snapshot, 0, small)).toBe(isHit);
    await fixture.pass();
  }
  fixture.cache.evictAll();
  await fixture.pass(2000);
  for (const isHit of [false, false, true]) expect(await fixture.isHit(object, 0, bytes)).toBe(isHit);
});

it('serves several ranges, partly from the disk and partly from memory', async () => {
  const fixture = await CacheFixture.start();
  const { object, bytes } = await fixture.image(1);
  await readOf(object, 0, 4 * CHUNK);
  await fixture.pass();
  await readOf(object, 4 * CHUNK, CHUNK);
  const extents = [
    [100, 200],
    [512, CHUNK],
    [3 * CHUNK + 1, 2 * CHUNK - 1],
  ] as const;
  const ranges = extents.map(([offset, length]) => ({ offset, bytes: new Uint8Array(length) }));
  await done((waiter) => object.readRanges(ranges, waiter));
  for (const range of ranges) expectBytes(range.bytes, bytes.subarray(range.offset, range.offset + range.bytes.length));
  expect(fixture.cache.status()).toMatchObject({ hits: 1, misses: 2 });
});

it('saves its last chunks and indexes at a clean stop, and drops what a smaller size cannot hold', async () => {
  const fixture = await CacheFixture.start();
  const { object, bytes } = await fixture.image(1, 101 * CHUNK);
  await fixture.hitRatio(object, bytes);
  await fixture.cache.close();
  await fixture.restart('stamp', 8 * MIB);
  expect(await fixture.hitRatio(fixture.open(1), bytes)).toBe(1);
  await fixture.restart('stamp', MIB / 4);
  expect(fixture.disk.segments.size).toBe(0);
});

it.each([16 * MIB, 2 ** 30 + 12_345, 2 ** 36])('needs less than 0.7 %% of %d bytes for its table', (sizeBytes) => {
  const { frames, segmentSlots } = geometryOf(sizeBytes);
  const arrays = Object.values(new SlotTable(frames * segmentSlots)).filter(ArrayBuffer.isView);
  expect(arrays.reduce((sum, { byteLength }) => sum + byteLength, 0)).toBeLessThan(0.007 * sizeBytes);
  expect(frames * segmentSlots * CHUNK).toBeGreaterThan(0.97 * sizeBytes);
});
