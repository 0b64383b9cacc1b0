/** A read that misses fetches whole chunks, so that a guest with an unaligned partition gets hits. */
import { expect, it } from 'vitest';
import { done, expectBytes, generationOf, joined, pattern, readOf, zeros } from '../../contract/store-support.ts';
import { CacheFixture, CHUNK, idle } from './support.ts';

const PARTITION = 63 * 512;
const CONTENT = pattern(1, 32 * CHUNK);

async function withObject() {
  const fixture = await CacheFixture.start();
  const object = (await fixture.own()).object(generationOf(5), 0);
  await done((waiter) => object.create(0, CONTENT, { ...waiter, isScan: true }));
  return { fixture, object };
}

it('serves a partition at sector 63 in the second pass, also after its writes', async () => {
  const { fixture, object } = await withObject();
  const countHits = async (content: Uint8Array) => {
    let hits = 0;
    for (let at = 0; at < content.length; at += 2 * CHUNK)
      hits += Number(await fixture.isHit(object, PARTITION + at, content.subarray(at, at + CHUNK)));
    return hits;
  };
  const [old, written] = [CONTENT.subarray(PARTITION, PARTITION + 16 * CHUNK), pattern(2, 16 * CHUNK)];
  expect([await countHits(old), await countHits(old)]).toEqual([0, 8]);
  for (let at = 0; at < written.length; at += CHUNK)
    await done((waiter) => object.write(PARTITION + at, written.subarray(at, at + CHUNK), waiter));
  expect([await countHits(written), await countHits(written)]).toEqual([0, 8]);
});

it('widens several ranges, which may share chunks or end beyond the object', async () => {
  const { fixture, object } = await withObject();
  const content = joined(CONTENT, zeros(CHUNK));
  const extents = [
    [100, 200],
    [512, CHUNK],
    [2 * CHUNK, 1],
    [5 * CHUNK, CHUNK],
    [32 * CHUNK - 1, 2],
  ] as const;
  for (const hits of [0, 1]) {
    const ranges = extents.map(([offset, length]) => ({ offset, bytes: new Uint8Array(length) }));
    await done((waiter) => object.readRanges(ranges, waiter));
    for (const { offset, bytes } of ranges) expectBytes(bytes, content.subarray(offset, offset + bytes.length));
    expect(fixture.cache.status()).toMatchObject({ hits, usedBytes: 6 * CHUNK });
  }
});

it('does not cache a chunk while another part of it is written', async () => {
  const { fixture, object } = await withObject();
  const held = fixture.storeGate.hold();
  const zeroing = done((waiter) => object.zero(512, 512, waiter));
  fixture.storeGate.open();
  await readOf(object, 0, 512);
  held[0]!();
  await zeroing;
  await idle();
  expectBytes(await readOf(object, 512, 512), zeros(512));
});
