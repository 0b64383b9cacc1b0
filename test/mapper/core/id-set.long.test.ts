import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Generation, Prng } from '../../../src/base/index.ts';
import { type BlockId, ID_SET_MIN_BYTES, IdSet } from '../../../src/mapper/core/id-set.ts';

const generationOf = (value: number) => value as Generation;
const isBefore = (a: BlockId, b: BlockId) =>
  a.generation < b.generation || (a.generation === b.generation && a.index < b.index);

/** The reference model: a list of all added ids. */
class NaiveIds {
  private readonly names = new Set<string>();

  add({ generation, index }: BlockId): boolean {
    const text = `${generation}/${index}`;
    if (this.names.has(text)) return false;
    this.names.add(text);
    return true;
  }

  has({ generation, index }: BlockId): boolean {
    return this.names.has(`${generation}/${index}`);
  }
}

const name = fc.record({
  generation: fc.integer({ min: 1, max: 4 }).map(generationOf),
  // Clustered, at container boundaries, and up to the highest index.
  index: fc.oneof(
    fc.nat(200),
    fc.nat(300_000),
    fc
      .tuple(fc.constantFrom(65_536, 131_072, 2 ** 32, 2 ** 42 - 3), fc.integer({ min: -2, max: 2 }))
      .map(([border, offset]) => border + offset),
  ),
});

describe('an id set', () => {
  it('agrees with the reference model while it fits in memory', () => {
    fc.assert(
      fc.property(fc.array(name, { maxLength: 400 }), fc.array(name, { maxLength: 50 }), (added, asked) => {
        const set = new IdSet(Number.POSITIVE_INFINITY);
        const twin = new NaiveIds();
        for (const one of added) expect(set.add(one.generation, one.index)).toBe(twin.add(one));
        for (const one of [...added, ...asked]) expect(set.has(one.generation, one.index)).toBe(twin.has(one));
        expect(set.limit).toBeNull();
      }),
      { numRuns: 100 },
    );
  });

  it('becomes a bitmap where it is dense, and stays exact', () => {
    const set = new IdSet(Number.POSITIVE_INFINITY);
    const prng = new Prng(5);
    const twin = new Set<number>();
    for (let i = 0; i < 30_000; i++) {
      const index = prng.below(65_536);
      expect(set.add(generationOf(1), index)).toBe(!twin.has(index));
      twin.add(index);
    }
    for (let index = 0; index < 65_536; index++)
      if (set.has(generationOf(1), index) !== twin.has(index)) throw new Error(`wrong about ${index}`);
    expect(set.bytes).toBeLessThan(10_000);
  });

  it.each([1, 2, 3, 4])(
    'drops only the highest ids when full and reports its limit; passes cover all ids (seed %d)',
    (seed) => {
      const prng = new Prng(seed);
      const names = Array.from({ length: 20_000 }, () => ({
        generation: generationOf(1 + prng.below(seed % 2 === 0 ? 40 : 400)),
        index: prng.below(seed % 2 === 0 ? 5_000_000 : 2_000),
      }));
      const covered = new Set<string>();
      let from: BlockId | null = null;
      let passes = 0;
      for (;;) {
        passes++;
        const set: IdSet = new IdSet(ID_SET_MIN_BYTES, from);
        for (const { generation, index } of names) set.add(generation, index);
        expect(set.bytes).toBeLessThanOrEqual(ID_SET_MIN_BYTES);
        for (const one of names) {
          const inside: boolean =
            (from === null || !isBefore(one, from)) && (set.limit === null || isBefore(one, set.limit));
          expect(set.covers(one.generation, one.index)).toBe(inside);
          if (!inside) continue;
          expect(set.has(one.generation, one.index)).toBe(true);
          covered.add(`${one.generation}/${one.index}`);
        }
        if (set.limit === null) break;
        if (from !== null) expect(isBefore(from, set.limit)).toBe(true);
        from = set.limit;
      }
      expect(covered.size).toBe(new Set(names.map(({ generation, index }) => `${generation}/${index}`)).size);
      expect(passes).toBeGreaterThan(1);
    },
  );

  it('holds the blocks of 200,000 small files in ten megabytes', () => {
    const set = new IdSet(10 << 20);
    for (let generation = 1; generation <= 200_000; generation++)
      for (const index of [0, 5, 29]) set.add(generationOf(generation), index);
    expect(set.limit).toBeNull();
    const generation = generationOf(7);
    expect([set.add(generation, 5), set.add(generation, 37), set.add(generation, 29)]).toEqual([false, true, false]);
    expect([0, 1, 5, 29, 30, 32, 37].filter((index) => set.has(generation, index))).toEqual([0, 5, 29, 37]);
    expect([32, 37, 61].filter((index) => set.has(generationOf(8), index))).toEqual([]);
  });

  it('holds ten million block objects of full volumes in little memory', () => {
    const set = new IdSet(64 << 20);
    for (let generation = 1; generation <= 100; generation++)
      for (let index = 0; index < 100_000; index++) set.add(generationOf(generation), index);
    expect(set.limit).toBeNull();
    expect(set.bytes).toBeLessThan(2 << 20);
  });
});
