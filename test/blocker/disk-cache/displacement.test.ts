/** Only data that is read displaces data that was read, and the moves that ensure this change no content. */
import { describe, expect, it, vi } from 'vitest';
import { crc32 } from '../../../src/base/index.ts';
import { CacheAdmission } from '../../../src/blocker/disk-cache/admission.ts';
import { encodeIndex } from '../../../src/blocker/disk-cache/index-file.ts';
import { geometryOf } from '../../../src/blocker/disk-cache/segment.ts';
import { SlotTable } from '../../../src/blocker/disk-cache/slot-table.ts';
import type { VolumeStore } from '../../../src/blocker/index.ts';
import { done, expectBytes, generationOf, joined, pattern, readOf } from '../../contract/store-support.ts';
import { CacheFixture, CHUNK, idle, MIB } from './support.ts';

const LIVE = generationOf(5);
const CACHE_BYTES = 4 * MIB;
const PIECE = 16 * CHUNK;

/** Writes an object in small requests, backwards so that it is no stream. */
async function write(owner: VolumeStore, index: number, bytes: Uint8Array, isNew = true) {
  const object = owner.object(LIVE, index);
  if (isNew) await done((waiter) => object.createRanges([], waiter));
  for (let at = bytes.length - PIECE; at >= 0; at -= PIECE) {
    await done((waiter) => object.write(at, bytes.subarray(at, at + PIECE), waiter));
    await idle();
  }
  return object;
}

async function withReader(sizeBytes: number) {
  const fixture = await CacheFixture.start(CACHE_BYTES);
  const { object, bytes } = await fixture.image(1, sizeBytes);
  await fixture.hitRatio(object, bytes);
  return { fixture, owner: await fixture.own(), readerHits: () => fixture.hitRatio(object, bytes) };
}

describe('an idle reader', () => {
  it.each(['the same place', 'new places'])('keeps its data beside writes of ten caches to %s', async (places) => {
    const { fixture, owner, readerHits } = await withReader(3.5 * MIB);
    const data = pattern(2, MIB);
    const isNew = places === 'new places';
    for (let round = 0; round < 40; round++) await write(owner, isNew ? round : 0, data, isNew || round === 0);
    expect(fixture.cache.status().writtenBytes).toBeGreaterThan(10 * CACHE_BYTES);
    expect(fixture.disk.usedBytes).toBeLessThanOrEqual(CACHE_BYTES);
    expect(await readerHits()).toBe(1);
  });

  it('keeps data that it has written and then read, but not the rest', async () => {
    const fixture = await CacheFixture.start(CACHE_BYTES);
    const owner = await fixture.own();
    const data = pattern(1, MIB);
    const [read, unread] = [await write(owner, 0, data), await write(owner, 1, data)];
    expect(await fixture.hitRatio(read, data)).toBe(1);
    for (let index = 2; index < 12; index++) await write(owner, index, data);
    expect([await fixture.hitRatio(read, data), await fixture.hitRatio(unread, data)]).toEqual([1, 0]);
  });

  it('keeps data that shares its segments with data that another guest reads and overwrites', async () => {
    const fixture = await CacheFixture.start(CACHE_BYTES);
    const { object, bytes } = await fixture.image(1, 2 * MIB);
    const other = await write(await fixture.own(), 0, pattern(2, PIECE));
    for (let at = bytes.length - CHUNK; at >= 0; at -= CHUNK) {
      await readOf(object, at, CHUNK);
      await readOf(other, 0, 8 * CHUNK);
      await done((waiter) => other.zero(0, 8 * CHUNK, waiter));
      await idle();
    }
    expect(fixture.cache.status().writtenBytes).toBeGreaterThan(4 * CACHE_BYTES);
    expect(await fixture.hitRatio(object, bytes)).toBe(1);
  });

  it('keeps what it has shared beside the private data of ownerships that have ended', async () => {
    const fixture = await CacheFixture.start(CACHE_BYTES);
    const data = pattern(2, MIB);
    for (let index = 0; index < 8; index++) {
      await write(await fixture.own(fixture.raw), index, data);
      const owner = await fixture.own();
      await fixture.hitRatio(owner.object(LIVE, index), data);
      if (index === 0) owner.shareBelow!(LIVE + 1);
      await owner.close();
    }
    expect(await fixture.hitRatio(fixture.open(0, LIVE), data)).toBe(1);
  });

  it('gives way to data that is read now, however often it has read its own', async () => {
    const { fixture, readerHits } = await withReader(3 * MIB);
    for (let round = 0; round < 10; round++) await readerHits();
    const { object, bytes } = await fixture.image(2, 3 * MIB);
    for (let round = 0; round < 6; round++) await fixture.hitRatio(object, bytes);
    expect(await fixture.hitRatio(object, bytes)).toBe(1);
  });

  it('has little of its data moved before new data fits, however often it has read a full cache', async () => {
    const { fixture, readerHits } = await withReader(3.75 * MIB);
    for (let round = 0; round < 3; round++) expect(await readerHits()).toBe(1);
    const { writtenBytes } = fixture.cache.status();
    const { object, bytes } = await fixture.image(2, MIB / 4);
    for (let round = 0; round < 3; round++) await fixture.hitRatio(object, bytes);
    expect(await fixture.hitRatio(object, bytes)).toBe(1);
    expect(fixture.cache.status().writtenBytes - writtenBytes).toBeLessThan(CACHE_BYTES / 8 + 3 * bytes.length);
  });
});

it.each([
  { writes: 1, hitRatio: 1 },
  { writes: 3, hitRatio: 0 },
])('has $hitRatio of a place that was read, after $writes unread overwrites', async ({ writes, hitRatio }) => {
  const fixture = await CacheFixture.start(CACHE_BYTES);
  const owner = await fixture.own();
  const object = await write(owner, 0, pattern(1, PIECE));
  for (let count = 0; count < 10; count++) await readOf(object, 0, PIECE);
  const data = pattern(2, PIECE);
  for (let count = 0; count < writes; count++) await write(owner, 0, data, false);
  await write(owner, 1, pattern(3, 2 * CACHE_BYTES));
  expect(await fixture.hitRatio(object, data)).toBe(hitRatio);
});

it('evicts dead data before written data that has no reads', async () => {
  const fixture = await CacheFixture.start(CACHE_BYTES);
  const owner = await fixture.own();
  const data = pattern(1, MIB);
  const unread = await write(owner, 0, data);
  for (let round = 0; round < 8; round++) await write(owner, 1, data, round === 0);
  expect(await fixture.hitRatio(unread, data)).toBe(1);
});

it('does not keep written data for the hits of a backup', async () => {
  const fixture = await CacheFixture.start(CACHE_BYTES);
  const owner = await fixture.own();
  const data = pattern(1, MIB / 2);
  const object = await write(owner, 0, data);
  owner.shareBelow!(LIVE + 1);
  expect(await fixture.isHit(fixture.store.immutableObject(LIVE, 0), 0, data)).toBe(true);
  await write(owner, 1, pattern(2, 2 * CACHE_BYTES));
  expect(await fixture.hitRatio(object, data)).toBe(0);
});

it('leaves a part of its fill rate to reads', async () => {
  const admission = new CacheAdmission(2 ** 30, (await CacheFixture.start()).clock);
  const takeAll = (isWrite: boolean) => {
    let bytes = 0;
    while (admission.takeChunk(isWrite)) bytes += CHUNK;
    return Math.round(bytes / MIB);
  };
  expect([takeAll(true), takeAll(false)]).toEqual([512, 512]);
});

it('loads files that fill all frames, as version 0.6.0 left them, and continues to cache', async () => {
  const fixture = await CacheFixture.start(CACHE_BYTES);
  const { frames, segmentSlots } = geometryOf(CACHE_BYTES);
  const old = await fixture.image(1, frames * segmentSlots * CHUNK);
  const sparseFrame = frames - 2;
  for (let frame = 0; frame < frames; frame++) {
    const chunks = old.bytes.slice(frame * segmentSlots * CHUNK, (frame + 1) * segmentSlots * CHUNK);
    const table = new SlotTable(segmentSlots);
    for (let slot = 0; slot < segmentSlots; slot++)
      table.set(slot, old.object, frame * segmentSlots + slot, crc32(chunks.subarray(slot * CHUNK).slice(0, CHUNK)), 0);
    const isListed = (slot: number) => frame !== sparseFrame || slot === 0;
    const index = encodeIndex('stamp', table, { first: 0, length: segmentSlots }, isListed);
    fixture.disk.segments.set(frames - frame, { chunks, index });
  }
  await fixture.restart();
  const movedAt = sparseFrame * segmentSlots * CHUNK;
  expect(await fixture.isHit(fixture.open(1), movedAt, old.bytes.subarray(movedAt, movedAt + CHUNK))).toBe(true);
  expect(await fixture.hitRatio(fixture.open(1), old.bytes.subarray(0, 3.75 * MIB))).toBe(1);
  const { object, bytes } = await fixture.image(2, MIB);
  for (let round = 0; round < 3; round++) {
    await fixture.hitRatio(object, bytes);
    await fixture.pass();
  }
  expect(await fixture.hitRatio(object, bytes)).toBe(1);
});

describe('a move', () => {
  const [OLD, NEW] = [pattern(1, PIECE), pattern(2, PIECE)];

  /** Caches an object that must be moved. `whileMoving` runs while the disk holds the read of its first chunks. */
  async function move(whileMoving: (context: Awaited<ReturnType<typeof prepare>>) => unknown) {
    const context = await prepare();
    const { fixture, owner } = context;
    const file = fixture.cache['content']!.queues.probation.segments[0]!.file!;
    const { read } = file;
    const held: Parameters<typeof read>[] = [];
    file.read = (...parameters) => void held.push(parameters);
    await write(owner, 1, pattern(3, CACHE_BYTES));
    expect(held).toHaveLength(1);
    file.read = read;
    await whileMoving(context);
    read(...held[0]!);
    await fixture.pass();
    return context;
  }

  async function prepare() {
    const fixture = await CacheFixture.start(CACHE_BYTES);
    const owner = await fixture.own();
    const object = await write(owner, 0, OLD);
    await fixture.hitRatio(object, OLD);
    return { fixture, owner, object };
  }

  it('does not revive a chunk that a write has dropped meanwhile', async () => {
    const { fixture, object } = await move(({ object }) =>
      done((waiter) => object.write(CHUNK + 1, NEW.subarray(0, 2), waiter)),
    );
    const content = joined(OLD.subarray(0, CHUNK + 1), NEW.subarray(0, 2), OLD.subarray(CHUNK + 3));
    expect(await fixture.hitRatio(object, content)).toBe(15 / 16);
  });

  it.each(['evict', 'evictAll'] as const)('does not undo %s', async (method) => {
    const { fixture, object } = await move(({ fixture, object }) => fixture.cache[method](object));
    expect(await fixture.hitRatio(object, OLD)).toBe(0);
  });

  it('keeps its space and the fill rate while new chunks wait for it', async () => {
    const { fixture, object } = await move(async ({ fixture }) => {
      const { object, bytes } = await fixture.image(1, MIB);
      await fixture.hitRatio(object, bytes);
      const takeChunk = vi.spyOn(fixture.cache['admission'], 'takeChunk');
      await fixture.hitRatio(object, bytes);
      expect(takeChunk).not.toHaveBeenCalled();
    });
    expect(await fixture.hitRatio(object, OLD)).toBe(1);
  });

  it('keeps a chunk private to its ownership', async () => {
    const { fixture } = await move(() => undefined);
    const successor = (await fixture.own(fixture.raw)).object(LIVE, 0);
    await done((waiter) => successor.write(0, NEW, waiter));
    expectBytes(await readOf(fixture.open(0, LIVE), 0, PIECE), NEW);
  });

  it('keeps a shared chunk across a restart', async () => {
    const { fixture } = await move(({ owner }) => owner.shareBelow!(LIVE + 1));
    await fixture.cache.close();
    await fixture.restart();
    expect(await fixture.hitRatio(fixture.open(0, LIVE), OLD)).toBe(1);
  });

  it('gives damaged data no new checksum', async () => {
    const { fixture, object } = await move(({ fixture }) => fixture.disk.segments.get(1)!.chunks.fill(0, 0, 8));
    expect(await fixture.hitRatio(object, OLD)).toBe(15 / 16);
  });

  it('drops and reports the chunks that it cannot read', async () => {
    const { fixture, object } = await move(({ fixture }) => {
      fixture.disk.segments.get(1)!.chunks = new Uint8Array(0);
    });
    expect(fixture.cache.status()).toMatchObject({ problem: 'a file is truncated', errors: 1 });
    expect(await fixture.hitRatio(object, OLD)).toBe(1 / 16);
    expect(await fixture.hitRatio(object, OLD)).toBe(1);
  });
});
