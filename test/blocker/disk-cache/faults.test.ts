/** A damaged, full, slow or missing cache disk costs speed only, and is reported. */
import { expect, it, vi } from 'vitest';
import { done, expectBytes, generationOf, pattern, readOf } from '../../contract/store-support.ts';
import { CacheFixture, CHUNK, idle, MIB } from './support.ts';

async function warm(sizeBytes = 64 * CHUNK) {
  const fixture = await CacheFixture.start();
  const { object, bytes } = await fixture.image(1, sizeBytes);
  await fixture.hitRatio(object, bytes);
  await fixture.pass();
  const problem = () => fixture.cache.status().problem;
  expect(problem()).toBeNull();
  return { fixture, object, bytes, problem, segments: [...fixture.disk.segments.values()] };
}

it('replaces a damaged chunk, and reports it for ten minutes', async () => {
  const { fixture, object, bytes, problem, segments } = await warm();
  segments[0]!.chunks[CHUNK + 5]! ^= 1;
  expect(await fixture.hitRatio(object, bytes)).toBe(63 / 64);
  expect(await fixture.hitRatio(object, bytes)).toBe(1);
  expect(problem()).toBe('cached data does not match its checksum');
  await fixture.pass(600_000, 60_000);
  expect(problem()).toBeNull();
});

it('keeps no damaged copy of a frequently read chunk in memory', async () => {
  const { fixture, object, bytes, segments } = await warm(2 * CHUNK);
  for (let count = 0; count < 3; count++) await readOf(object, 0, 2 * CHUNK);
  segments[0]!.chunks.fill(0);
  const offer = vi.spyOn(fixture.cache['hits']['hot'], 'offer');
  expect(await fixture.hitRatio(object, bytes)).toBe(0);
  expect(offer).not.toHaveBeenCalled();
});

it.each(['overwritten', 'truncated', 'unreadable'])('is suspended if its files are %s, and resumes', async (fault) => {
  const { fixture, object, bytes, problem, segments } = await warm();
  for (const segment of segments) {
    if (fault === 'overwritten') segment.chunks.fill(0);
    if (fault === 'truncated') segment.chunks = new Uint8Array(0);
  }
  if (fault === 'unreadable') fixture.disk.error = new Error('EIO');
  expect(await fixture.hitRatio(object, bytes)).toBe(0);
  expect(problem()).not.toBeNull();
  expect(fixture.cache.status()).toMatchObject({ usedBytes: 0 });
  expect(fixture.cache.status().errors).toBeLessThan(20);
  fixture.disk.error = null;
  await fixture.pass(31_000);
  await fixture.hitRatio(object, bytes);
  expect(await fixture.hitRatio(object, bytes)).toBe(1);
});

it('notices deleted files, and resumes at once when it is dropped', async () => {
  const { fixture, object, bytes, problem } = await warm();
  fixture.disk.segments.clear();
  await fixture.pass();
  expect(problem()).toMatch('does not exist');
  fixture.cache.evictAll();
  await idle();
  expect(await fixture.hitRatio(object, bytes)).toBe(0);
  expect(await fixture.hitRatio(object, bytes)).toBe(1);
});

it('reports dropped files until its disk has deleted them', async () => {
  const { fixture } = await warm();
  fixture.disk.error = new Error('EIO');
  fixture.cache.evictAll();
  await fixture.pass(3000);
  expect(fixture.cache.status()).toMatchObject({ hasDroppedFiles: true, problem: 'EIO' });
  fixture.disk.error = null;
  await fixture.pass(31_000);
  expect([fixture.cache.status().hasDroppedFiles, fixture.disk.segments.size]).toEqual([false, 0]);
});

it('ignores an index with any damaged byte', async () => {
  const { fixture, bytes, segments } = await warm(CHUNK);
  const { chunks, index } = segments[0]!;
  for (let at = 0; at <= index!.length; at++) {
    const damaged = index!.slice();
    damaged[at]! ^= 0x10;
    fixture.disk.segments.clear();
    fixture.disk.segments.set(1, { chunks, index: damaged });
    await fixture.restart();
    expect(await fixture.isHit(fixture.open(1), 0, bytes)).toBe(at === index!.length);
  }
});

it('reports a segment that it cannot load, and keeps the others', async () => {
  const { fixture, bytes, problem, segments } = await warm();
  vi.spyOn(fixture.disk, 'open').mockRejectedValueOnce(new Error('EIO'));
  await fixture.restart();
  expect(problem()).toBe('EIO');
  expect(fixture.cache.status().errors).toBe(1);
  expect(await fixture.hitRatio(fixture.open(1), bytes)).toBe(1 - segments[0]!.chunks.length / bytes.length);
});

it('starts without its disk, and loads the files once that is mounted', async () => {
  const { fixture, bytes, problem } = await warm();
  fixture.disk.error = new Error('ENOENT');
  await fixture.restart();
  expect(await fixture.hitRatio(fixture.open(1), bytes)).toBe(0);
  expect(problem()).toBe('ENOENT');
  fixture.disk.error = null;
  await fixture.pass(31_000);
  expect(await fixture.hitRatio(fixture.open(1), bytes)).toBe(1);
});

it('shrinks to leave a twentieth of its file system free', async () => {
  const { fixture, problem } = await warm();
  Object.assign(fixture.disk, { totalBytes: 20 * MIB, foreignBytes: 18 * MIB });
  const { object, bytes } = await fixture.image(2, 3 * MIB);
  await fixture.hitRatio(object, bytes);
  await fixture.pass();
  expect(fixture.disk.usedBytes).toBeLessThan(1.02 * MIB);
  expect(problem()).toMatch('too little free space');
  expect(await fixture.hitRatio(object, bytes.subarray(0, MIB / 2))).toBe(1);
  fixture.disk.foreignBytes = 20 * MIB;
  await fixture.hitRatio(object, bytes);
  expect(problem()).toBe('its file system is full');
});

it('gives space back to other files while every read is a hit', async () => {
  const { fixture, problem } = await warm(2 * MIB);
  Object.assign(fixture.disk, { totalBytes: 20 * MIB, foreignBytes: 18 * MIB });
  await fixture.pass();
  expect(fixture.disk.usedBytes / MIB).toBeCloseTo(0.95, 1);
  expect(problem()).toMatch('too little free space');
  fixture.disk.foreignBytes = 20 * MIB;
  await fixture.pass();
  expect(fixture.disk.usedBytes).toBe(0);
});

it("lets an owner's close wait for its hits", async () => {
  const fixture = await CacheFixture.start();
  const owner = await fixture.own();
  const object = owner.object(generationOf(5), 0);
  await done((waiter) => object.create(0, pattern(1, CHUNK), waiter));
  await fixture.pass();
  fixture.diskGate.hold();
  const ended: string[] = [];
  object.read(0, new Uint8Array(CHUNK), { storeDone: () => void ended.push('read') });
  const closed = owner.close().then(() => ended.push('close'));
  await idle();
  fixture.diskGate.release();
  await closed;
  expect(ended).toEqual(['read', 'close']);
});

it("reads the store if the disk stalls, and never lets the late read reach the caller's buffer", async () => {
  const { fixture, object, bytes, problem } = await warm();
  const held = fixture.diskGate.hold();
  const read = readOf(object, 0, CHUNK);
  await fixture.pass(30, 10);
  const buffer = await read;
  expectBytes(buffer, bytes.subarray(0, CHUNK));
  buffer.fill(7);
  // No further read waits, although the clock stands still.
  expect(await fixture.hitRatio(object, bytes)).toBe(0);
  expect(held).toHaveLength(1);
  await fixture.pass(1000, 10);
  expect(problem()).toBe('its disk does not respond');
  fixture.diskGate.release();
  expect(buffer.every((byte) => byte === 7)).toBe(true);
  expect(await fixture.hitRatio(object, bytes)).toBe(0);
  await fixture.pass(10_000);
  expect(await fixture.hitRatio(object, bytes)).toBe(1);
});

it.each([
  { storeMs: 1, problem: 'its disk is slower than the store' },
  { storeMs: 15, problem: null },
])('compares a disk of 18 ms with a store of $storeMs ms', async ({ storeMs, problem }) => {
  const { fixture, object, bytes } = await warm();
  const { diskGate, storeGate, cache } = fixture;
  const READS = 2000;
  const before = cache.status().hits;
  for (let count = 0; count < READS; count++) {
    const held = diskGate.hold();
    storeGate.hold();
    // A single chunk would get a copy in memory.
    const read = readOf(object, 0, 2 * CHUNK);
    fixture.clock.advance(held.length > 0 ? 18 : storeMs);
    for (const gate of [diskGate, storeGate]) gate.release();
    expectBytes(await read, bytes.subarray(0, 2 * CHUNK));
    await fixture.pass(50, 50);
  }
  const hitRatio = (cache.status().hits - before) / READS;
  expect(cache.status()).toMatchObject({ problem, errors: 0 });
  expect(problem === null ? 1 - hitRatio : hitRatio).toBeLessThan(0.15);
  // The disk has recovered.
  await fixture.pass(10_000);
  await fixture.hitRatio(object, bytes);
  expect(await fixture.hitRatio(object, bytes)).toBe(1);
});

it('lets writes and a stop complete while the disk stalls, with bounded memory', async () => {
  const fixture = await CacheFixture.start(2 ** 30);
  const owner = await fixture.own();
  fixture.diskGate.hold();
  const data = pattern(1, 32 * CHUNK);
  for (let index = 0; index < 400; index++)
    await done((waiter) => owner.object(generationOf(5), index).create(0, data, waiter));
  expect(fixture.cache.status().usedBytes / MIB).toBeCloseTo(16, 0);
  await fixture.pass(6000);
  expect(fixture.cache.status().problem).toBe('its disk does not respond');
  const closed = fixture.cache.close();
  await fixture.pass(3000);
  await closed;
});
