/** Changes that are smaller than a 4 KiB page, above all near the end of an object, where a store pads or truncates. */
import { describe, it } from 'vitest';
import { Prng } from '../../src/base/index.ts';
import type { ObjectRange, WritableBlockObject } from '../../src/blocker/index.ts';
import type { StorePromises } from './block-store.ts';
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

const PAGE = 4096;
/** Several stripes of an erasure-coded pool. */
const SIZE = 12 * PAGE;
const STEPS = 12;
const generation = generationOf(7);

/** An object and its expected content. */
function track(object: WritableBlockObject) {
  const expected = zeros(SIZE);
  const record = (ranges: readonly ObjectRange[]) => {
    for (const { offset, bytes } of ranges) expected.set(bytes, offset);
  };
  return {
    create(ranges: readonly ObjectRange[]) {
      record(ranges);
      return done((waiter) => object.createRanges(ranges, waiter));
    },
    writeAtOnce(ranges: readonly ObjectRange[]) {
      record(ranges);
      return Promise.all(ranges.map(({ offset, bytes }) => done((waiter) => object.write(offset, bytes, waiter))));
    },
    zero(offset: number, length: number) {
      expected.fill(0, offset, offset + length);
      return done((waiter) => object.zero(offset, length, waiter));
    },
    async verify(parts: readonly ObjectRange[] = []) {
      expectBytes(await readOf(object, 0, SIZE), expected);
      if (parts.length > 0) await done((waiter) => object.readRanges(parts, waiter));
      for (const { offset, bytes } of parts) expectBytes(bytes, expected.subarray(offset, offset + bytes.byteLength));
    },
  };
}

const range = (offset: number, length: number): ObjectRange => ({ offset, bytes: pattern(offset + length, length) });

export function blockStoreSubPageContract(
  name: string,
  open: () => Promise<StoreUnderTest>,
  { guardsObjects, randomRuns = 40 }: StorePromises,
): void {
  describe(`${name}: changes within a page`, () => {
    const at = eachTest(open);
    const newObject = async () => track((await owner(at.store)).object(generation, 1));

    it('creates ranges with a gap between them', async () => {
      const object = await newObject();
      await object.create([range(0, 2048), range(3584, 1024), range(5120, 512), range(3 * PAGE + 512, 512)]);
      await object.verify();
    });

    it('keeps concurrent writes to every second sector beyond the end, and the sectors between them', async () => {
      const object = await newObject();
      await object.create([range(0, 512)]);
      for (const first of [1024, 512]) {
        await object.writeAtOnce(Array.from({ length: 20 }, (_, place) => range(first + place * 1024, 512)));
        await object.verify();
      }
    });

    it('keeps the start of a page whose end was zeroed and is written again', async () => {
      const object = await newObject();
      await object.create([range(0, 5 * PAGE)]);
      await Promise.all([object.zero(PAGE + 1024, SIZE - PAGE - 1024), object.writeAtOnce([range(0, 512)])]);
      await object.writeAtOnce([range(PAGE + 2048, 512), range(PAGE + 3072, 512), range(4 * PAGE + 512, 512)]);
      await object.verify();
    });

    if (guardsObjects) {
      it('refuses a stale owner after the whole object was zeroed', async () => {
        const stale = await newObject();
        await stale.create([range(0, 3 * PAGE)]);
        const fenced = (await owner(at.other, 1, 2, false)).object(generation, 1);
        await done((waiter) => fenced.fence(waiter));
        await done((waiter) => fenced.zero(0, SIZE, waiter));
        await expectCode(stale.writeAtOnce([range(0, 512)]), 'stale-epoch');
        expectBytes(await readOf(fenced, 0, SIZE), zeros(SIZE));
      });
    }

    it('agrees with a model under random changes', async () => {
      const prng = new Prng(1);
      const volume = await owner(at.store);
      const below = (bound: number) => at.aligned(prng.below(bound));
      const scattered = () => {
        const ranges: ObjectRange[] = [];
        for (let offset = below(SIZE - 2 * PAGE), left = 1 + prng.below(6); left > 0 && offset < SIZE; left--) {
          const length = Math.min(at.aligned(1 + prng.below(prng.chance(0.8) ? 1024 : 3 * PAGE)), SIZE - offset);
          ranges.push({ offset, bytes: pattern(prng.below(255), length) });
          offset += length + (prng.chance(0.3) ? 0 : below(prng.chance(0.8) ? 1024 : 3 * PAGE));
        }
        return ranges;
      };
      for (let index = 0; index < randomRuns; index++) {
        const handle = volume.object(generation, index);
        const object = track(handle);
        await object.create(scattered());
        for (let step = 0; step < STEPS; step++) {
          const offset = below(SIZE - PAGE);
          if (prng.chance(0.6)) await object.writeAtOnce(prng.chance(0.5) ? scattered() : scattered().reverse());
          else await object.zero(offset, prng.chance(0.5) ? below(PAGE) : SIZE - offset);
          await object.verify(scattered());
        }
        handle.release();
      }
    });
  });
}
