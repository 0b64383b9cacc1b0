/** The operations on several ranges of one object. */
import { describe, it } from 'vitest';
import { Prng } from '../../src/base/index.ts';
import type { BlockObject } from '../../src/blocker/index.ts';
import {
  done,
  eachTest,
  expectBytes,
  expectCode,
  generationOf,
  owner,
  pattern,
  readOf,
  type StoreUnderTest,
  zeros,
} from './store-support.ts';

const KIB = 1024;
const SIZE = 2048 * KIB;
const generation = generationOf(7);

type Bounds = readonly (readonly [start: number, end: number])[];

const FAR_APART: Bounds = [
  [0, 512],
  [KIB, 2 * KIB],
  [900 * KIB, 904 * KIB],
];

function rangesOf(content: Uint8Array, bounds: Bounds) {
  return bounds.map(([start, end]) => ({ offset: start, bytes: content.subarray(start, end) }));
}

/** Returns ranges that are aligned or not, and adjacent, nearby or far apart. */
function randomBounds(prng: Prng, limit: number): Bounds {
  const pick = (sizes: number[]) => sizes[prng.below(sizes.length)]!;
  const bounds: [number, number][] = [];
  for (let end = 0; ; ) {
    const start = end + pick([0, 512, 4 * KIB, 40 * KIB, 200 * KIB]);
    end = start + pick([512, 4 * KIB, 4 * KIB, 12 * KIB, 260 * KIB]);
    if (end > limit) return bounds;
    bounds.push([start, end]);
  }
}

/** The ranges share one dirty buffer, whose other bytes must stay as they are. */
async function expectRanges(object: BlockObject, bounds: Bounds, content: Uint8Array): Promise<void> {
  const into = new Uint8Array(SIZE).fill(0xee);
  const expected = into.slice();
  for (const { offset, bytes } of rangesOf(content, bounds)) expected.set(bytes, offset);
  await done((waiter) => object.readRanges(rangesOf(into, bounds), waiter));
  expectBytes(into, expected);
}

export function blockStoreRangesContract(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(`${name}: several ranges`, () => {
    const at = eachTest(open);

    it('creates scattered data, and reads it with its holes and beyond its end', async () => {
      const prng = new Prng(1);
      const object = (await owner(at.store)).object(generation, 1);
      const written = rangesOf(pattern(1, SIZE), randomBounds(prng, 1400 * KIB));
      await done((waiter) => object.createRanges(written, waiter));
      const content = zeros(SIZE);
      for (const { offset, bytes } of written) content.set(bytes, offset);
      expectBytes(await readOf(object, 0, SIZE), content);
      const shared = at.other.immutableObject(generation, 1);
      for (const handle of [object, shared, shared])
        await Promise.all([1, 2, 3].map(() => expectRanges(handle, randomBounds(prng, SIZE), content)));
      await expectRanges(object, [[512, SIZE]], content);
    });

    it('fails with not-found for a missing object, and reads zeros from an empty one', async () => {
      const object = (await owner(at.store)).object(generation, 1);
      for (const handle of [object, at.other.immutableObject(generation, 1)])
        await expectCode(expectRanges(handle, FAR_APART, zeros(SIZE)), 'not-found');
      await done((waiter) => object.createRanges([], waiter));
      await expectRanges(object, FAR_APART, zeros(SIZE));
    });

    it.each([
      ['scattered data', FAR_APART],
      ['only zeros', []],
    ])('restores a block of %s, over damage or if it is missing', async (_, bounds) => {
      const content = zeros(SIZE);
      for (const { offset, bytes } of rangesOf(pattern(1, SIZE), bounds)) content.set(bytes, offset);
      await at.store.writeBlock(generation, 1, pattern(2, SIZE));
      for (const index of [1, 2]) {
        await at.store.restoreBlock({ generation, index }, content.subarray(0, SIZE / 2));
        expectBytes(await readOf(at.other.immutableObject(generation, index), 0, SIZE), content);
      }
    });

    it('writes no range to an object that exists', async () => {
      const object = (await owner(at.store)).object(generation, 1);
      await done((waiter) => object.createRanges([], waiter));
      const creation = done((waiter) => object.createRanges(rangesOf(pattern(1, SIZE), FAR_APART), waiter));
      await expectCode(creation, 'exists');
      expectBytes(await readOf(object, 0, SIZE), zeros(SIZE));
    });
  });
}
