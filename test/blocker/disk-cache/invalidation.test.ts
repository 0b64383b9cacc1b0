/** The disk cache returns what the store would return through the same handle. */
import { describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { refuse } from '../../../src/blocker/errors.ts';
import type { StoreWaiter, WritableBlockObject } from '../../../src/blocker/index.ts';
import {
  done,
  expectBytes,
  expectCode,
  generationOf,
  joined,
  pattern,
  readOf,
  zeros,
} from '../../contract/store-support.ts';
import { CacheFixture, CHUNK, idle } from './support.ts';

const LIVE = generationOf(5);
const [OLD, NEW] = [pattern(1, CHUNK), pattern(2, CHUNK)];

async function withObject() {
  const fixture = await CacheFixture.start();
  const owner = await fixture.own();
  const object = owner.object(LIVE, 0);
  await done((waiter) => object.create(0, joined(OLD, OLD), waiter));
  await fixture.pass();
  return { fixture, owner, object };
}

/** Returns a handle whose operations take effect at once, and complete when the test calls their function. */
function withLateResponses(fixture: CacheFixture, stored: WritableBlockObject) {
  const responses: (() => void)[] = [];
  const late = (waiter: StoreWaiter): StoreWaiter => ({
    storeDone: (error) => void responses.push(() => waiter.storeDone(error)),
  });
  const handle = Object.assign(Object.create(stored), {
    read: (offset: number, into: Uint8Array, waiter: StoreWaiter) => stored.read(offset, into, late(waiter)),
    write: (offset: number, data: Uint8Array, waiter: StoreWaiter) => stored.write(offset, data, late(waiter)),
  });
  const owner = fixture.cache.forOwner();
  return { responses, object: owner.object(handle), direct: owner.object(stored) };
}

async function withUncachedObject() {
  const fixture = await CacheFixture.start();
  const stored = (await fixture.own(fixture.raw)).object(LIVE, 0);
  await done((waiter) => stored.create(0, OLD, waiter));
  return { fixture, stored, ...withLateResponses(fixture, stored) };
}

describe('changes', () => {
  it('caches written data, also for another handle of the owner', async () => {
    const { fixture, owner, object } = await withObject();
    expect(await fixture.isHit(object, 0, joined(OLD, OLD))).toBe(true);
    await done((waiter) => owner.object(LIVE, 0).write(CHUNK, NEW, waiter));
    expect(await fixture.isHit(object, 0, joined(OLD, NEW))).toBe(true);
    expect(await fixture.isHit(object, CHUNK - 100, joined(OLD, NEW).subarray(CHUNK - 100, CHUNK + 7))).toBe(true);
  });

  it('drops a chunk that is partly written or zeroed, and keeps its neighbor', async () => {
    const { fixture, object } = await withObject();
    await done((waiter) => object.write(CHUNK + 512, NEW.subarray(0, 512), waiter));
    const written = joined(OLD.subarray(0, 512), NEW.subarray(0, 512), OLD.subarray(1024));
    expect(await fixture.isHit(object, CHUNK, written)).toBe(false);
    expect(await fixture.isHit(object, CHUNK, written)).toBe(true);
    await done((waiter) => object.zero(CHUNK, 1024, waiter));
    expect(await fixture.isHit(object, CHUNK, joined(zeros(1024), OLD.subarray(1024)))).toBe(false);
    expect(await fixture.isHit(object, 0, OLD)).toBe(true);
  });

  it('forgets a removed object', async () => {
    const { object } = await withObject();
    await done((waiter) => object.remove(waiter));
    await expectCode(readOf(object, 0, CHUNK), 'not-found');
  });

  it.each(['create', 'createRanges'])('forgets an object that another process has removed, at %s', async (method) => {
    const { fixture, object } = await withObject();
    await fixture.raw.remove('object', [object]);
    await done((waiter) =>
      method === 'create' ? object.create(0, NEW, waiter) : object.createRanges([{ offset: 0, bytes: NEW }], waiter),
    );
    expectBytes(await readOf(object, CHUNK, CHUNK), zeros(CHUNK));
  });

  it("drops what was read before a fence, which a previous owner's write may have outdated", async () => {
    const { stored, direct } = await withUncachedObject();
    await readOf(direct, 0, CHUNK);
    await done((waiter) => stored.write(0, NEW, waiter));
    await done((waiter) => direct.fence(waiter));
    expectBytes(await readOf(direct, 0, CHUNK), NEW);
  });

  it.each([true, false])('caches neither version after a failed write (applied: %s)', async (isApplied) => {
    const { fixture, stored } = await withUncachedObject();
    const error = new ArchipelagoError('io-error', 'lost');
    const write = (offset: number, data: Uint8Array, waiter: StoreWaiter) =>
      isApplied ? stored.write(offset, data, { storeDone: () => waiter.storeDone(error) }) : refuse(waiter, error);
    const object = fixture.cache.forOwner().object(Object.assign(Object.create(stored), { write }));
    await readOf(object, 0, CHUNK);
    await expectCode(
      done((waiter) => object.write(0, NEW, waiter)),
      'io-error',
    );
    expectBytes(await readOf(object, 0, CHUNK), isApplied ? NEW : OLD);
  });

  it('does not cache a read that a write has overtaken', async () => {
    const { responses, object, direct } = await withUncachedObject();
    const read = readOf(object, 0, CHUNK);
    await idle();
    await done((waiter) => direct.zero(0, CHUNK, waiter));
    responses[0]!();
    expectBytes(await read, OLD);
    expectBytes(await readOf(direct, 0, CHUNK), zeros(CHUNK));
  });

  it('does not cache a read that has overtaken a write', async () => {
    const { fixture, direct } = await withUncachedObject();
    const held = fixture.storeGate.hold();
    const zeroing = done((waiter) => direct.zero(0, CHUNK, waiter));
    fixture.storeGate.open();
    expectBytes(await readOf(direct, 0, CHUNK), OLD);
    held[0]!();
    await zeroing;
    expectBytes(await readOf(direct, 0, CHUNK), zeros(CHUNK));
  });

  it('caches neither of two overlapping writes', async () => {
    const { responses, object, direct } = await withUncachedObject();
    const writes = [pattern(3, CHUNK), NEW].map((data) => done((waiter) => object.write(0, data, waiter)));
    await idle();
    for (const respond of responses) respond();
    await Promise.all(writes);
    expectBytes(await readOf(direct, 0, CHUNK), NEW);
  });
});

describe('ownership', () => {
  it('serves a later ownership nothing that was still writable', async () => {
    const { fixture, owner } = await withObject();
    owner.shareBelow!(LIVE);
    await owner.close();
    const elsewhere = (await fixture.own(fixture.raw)).object(LIVE, 0);
    await done((waiter) => elsewhere.write(0, NEW, waiter));
    // A closed store can no longer confirm anything.
    owner.shareBelow!(LIVE + 1);
    expect(await fixture.isHit((await fixture.own()).object(LIVE, 0), 0, NEW)).toBe(false);
  });

  it("keeps a paused owner's chunks out of its successor's snapshot", async () => {
    const { fixture } = await withObject();
    const successor = (await fixture.own(fixture.raw)).object(LIVE, 0);
    await done((waiter) => successor.write(0, NEW, waiter));
    expect(await fixture.isHit(fixture.open(0, LIVE), 0, NEW)).toBe(false);
  });

  it('keeps the chunks of a confirmed snapshot, beyond the ownership and the process', async () => {
    const { fixture, owner } = await withObject();
    owner.shareBelow!(LIVE + 1);
    await owner.close();
    expect(await fixture.isHit(fixture.open(0, LIVE), 0, OLD)).toBe(true);
    await fixture.pass();
    await fixture.restart();
    expect(await fixture.isHit(fixture.open(0, LIVE), 0, OLD)).toBe(true);
  });

  it('saves no writable chunk for the next process', async () => {
    const { fixture } = await withObject();
    const { object: image, bytes } = await fixture.image(7, CHUNK);
    await fixture.isHit(image, 0, bytes);
    await fixture.pass();
    await fixture.restart();
    const elsewhere = (await fixture.own(fixture.raw)).object(LIVE, 0);
    await done((waiter) => elsewhere.write(0, NEW, waiter));
    expect(await fixture.isHit(fixture.open(0, LIVE), 0, NEW)).toBe(false);
    expect(await fixture.isHit(fixture.open(7), 0, bytes)).toBe(true);
  });

  it('fails the reads of a closed store', async () => {
    const { owner, object } = await withObject();
    await owner.close();
    await expectCode(readOf(object, 0, CHUNK), 'io-error');
  });
});

describe('healing', () => {
  const name = { generation: generationOf(1), index: 1 };
  async function withImage() {
    const fixture = await CacheFixture.start();
    const { object, bytes } = await fixture.image(1, CHUNK);
    await fixture.isHit(object, 0, bytes);
    await fixture.pass();
    return { fixture, object, bytes };
  }

  it.each(['evict', 'evictAll'] as const)('%s drops the chunks, and the reads in flight', async (method) => {
    const { fixture, object } = await withImage();
    const held = fixture.storeGate.hold();
    const read = readOf(object, CHUNK, CHUNK);
    fixture.storeGate.open();
    fixture.cache[method](name);
    await fixture.pass(2, 1);
    held[0]!();
    await read;
    await fixture.raw.restoreBlock(name, joined(NEW, NEW));
    expect(await fixture.hitRatio(object, joined(NEW, NEW))).toBe(0);
    expect(await fixture.hitRatio(object, joined(NEW, NEW))).toBe(1);
  });

  it.each(['other', null])('discards all files after a restart with the stamp %s', async (stamp) => {
    const { fixture } = await withImage();
    await fixture.raw.restoreBlock(name, NEW);
    await fixture.restart(stamp);
    expect(fixture.disk.segments.size).toBe(0);
    expect(await fixture.isHit(fixture.open(1), 0, NEW)).toBe(false);
  });

  it('keeps the other objects across a healing and a restart', async () => {
    const { fixture } = await withImage();
    const other = await fixture.image(2);
    await fixture.hitRatio(other.object, other.bytes);
    await fixture.pass();
    await fixture.store.restoreBlock(name, NEW);
    fixture.cache.setStamp('healed');
    await fixture.pass();
    await fixture.restart('healed');
    expect(await fixture.isHit(fixture.open(1), 0, NEW)).toBe(false);
    expect(await fixture.hitRatio(fixture.open(2), other.bytes)).toBe(1);
  });

  it('loads no index after a healing that arrives during the start', async () => {
    const { fixture } = await withImage();
    fixture.diskGate.hold();
    await fixture.restart();
    await fixture.store.restoreBlock(name, NEW);
    fixture.diskGate.release();
    await idle();
    expectBytes(await readOf(fixture.open(1), 0, CHUNK), NEW);
  });
});
