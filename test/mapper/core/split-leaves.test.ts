/** Split leaves: their size, their codec, and that no reader can distinguish them from whole ones. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { crc32, type PageRef, viewOf } from '../../../src/base/index.ts';
import { BlockMap } from '../../../src/mapper/core/block-map.ts';
import type { Checkpoint } from '../../../src/mapper/core/checkpoint.ts';
import { type DiffRange, diffMaps } from '../../../src/mapper/core/diff.ts';
import type { BlockEntry } from '../../../src/mapper/core/entry.ts';
import { decodePage } from '../../../src/mapper/core/page.ts';
import { entryChange } from '../../../src/mapper/core/types.ts';
import { PageWalk } from '../../../src/mapper/core/walk.ts';
import { runsInTier } from '../../support/long-only.ts';
import { SEED } from '../../support/seed.ts';
import {
  absent,
  aged,
  agedEntry,
  type Change,
  codeOf,
  generation,
  NaiveMap,
  PageStore,
  partial,
  placed,
  placedPartial,
  plain,
  truncate,
} from './support.ts';

class StoredMap {
  readonly store = new PageStore();
  readonly map = new BlockMap(null);

  commit(changes: readonly Change[], limitBytes?: number): Checkpoint {
    const { store, map } = this;
    store.apply(map, ...changes);
    const checkpoint = map.checkpoint(generation(1), store.nextSequence, limitBytes);
    store.write(checkpoint);
    map.written(checkpoint);
    return checkpoint;
  }

  diff(older: PageRef | null, newer: PageRef | null, start = 0) {
    const ranges: DiffRange[] = [];
    const steps = diffMaps(older, newer, start);
    for (let step = steps.next(); !step.done; ) {
      if (step.value.kind === 'range') ranges.push(step.value);
      step = steps.next(step.value.kind === 'page' ? this.store.read(step.value.page) : undefined);
    }
    return ranges;
  }

  references(root: PageRef | null): string[] {
    const found: string[] = [];
    const walk = new PageWalk({ page: () => undefined, object: (...reference) => found.push(reference.join()) });
    walk.add(root);
    for (let page = walk.next(); page !== null; page = walk.next()) walk.supply(page, this.store.read(page));
    return found.sort();
  }
}

const times = <Item>(length: number, item: (at: number) => Item) => Array.from({ length }, (_, at) => item(at));
const sizesOf = ({ pages }: Checkpoint) => pages.map(({ bytes }) => bytes.byteLength);
const versionsOf = ({ pages }: Checkpoint) => pages.map(({ bytes }) => viewOf(bytes).getUint16(4));

/** Eight sources, which alternate with each unit. */
const FRAGMENTED = agedEntry(
  0,
  times(7, (source) => times(128, (at) => at * 8 + source)),
);

/** `offset` is added to all generations, and to the index of each base. */
function fragmented(index: number, offset = 0): Change {
  const sources = FRAGMENTED.sources.map((source, at) => ({
    ...source,
    generation: generation(source.generation + offset),
    index: at === 0 ? index : index + offset,
  }));
  return entryChange(index, { ...FRAGMENTED, sources: sources as unknown as BlockEntry['sources'] });
}

describe('a fully fragmented map', () => {
  it.each([0, 2 ** 52])('has pages of at most 32 KiB, and 550 bytes per block, with ids from %d', (offset) => {
    const sizes = sizesOf(new StoredMap().commit(times(1024, (index) => fragmented(index, offset))));
    expect(Math.max(...sizes)).toBeLessThanOrEqual(32 << 10);
    expect(sizes.reduce((sum, bytes) => sum + bytes) / 1024).toBeLessThanOrEqual(550);
  });

  it('reads, rewrites and compares only the part that changes', () => {
    const stored = new StoredMap();
    const before = stored.commit(times(1024, (index) => fragmented(index)));
    stored.map.evict(0);
    const after = stored.commit([plain(700, 99)]);
    expect([stored.store.reads, after.pages.length]).toEqual([2, 2]);
    expect(stored.diff(before.root, after.root)).toMatchObject([{ first: 700 * 64, end: 701 * 64 }]);
    expect(stored.store.reads).toBe(6);
  });
});

it('splits a leaf exactly when it exceeds the limit', () => {
  const changes = [aged(0, [[1]]), placed(1, 5, 9), placedPartial(64, 5, 4, 9)];
  const [bytes] = sizesOf(new StoredMap().commit(changes));
  expect(versionsOf(new StoredMap().commit(changes, bytes))).toEqual([3]);
  expect(versionsOf(new StoredMap().commit(changes, bytes! - 1))).toEqual([3, 3, 3]);
});

it('never splits a leaf that older versions can read', () => {
  const checkpoint = new StoredMap().commit(times(1024, (index) => placedPartial(index, 5, 4, index + 1)));
  expect([versionsOf(checkpoint), sizesOf(checkpoint)]).toEqual([[2], [40_984]]);
});

it('ignores a part that arrives after a new leaf has replaced the split one', () => {
  const stored = new StoredMap();
  const { map, store } = stored;
  stored.commit([aged(0, [[1]])], 0);
  map.evict(0);
  const path = times(3, () => {
    const missing = map.missing(0);
    store.load(map, missing);
    return missing;
  });
  store.apply(map, truncate(0), plain(1, 7));
  for (const late of path) store.load(map, late);
  expect([...store.entries(map)]).toEqual([[1, 7]]);
});

it('has the entries, references and differences of a map that is never split', () => {
  const index = fc.oneof(fc.nat(9), fc.nat(140), fc.integer({ min: 1015, max: 1100 }), fc.constant(2 ** 18));
  const change = fc.oneof(
    { weight: 6, arbitrary: fc.tuple(index, fc.nat(1023)).map(([at, unit]) => aged(at, [[unit]])) },
    { weight: 2, arbitrary: index.map(absent) },
    index.map((at) => plain(at, 1)),
    index.map((at) => placed(at, 1, 3)),
    index.map((at) => partial(at, 2, 1)),
    index.map(truncate),
  );
  const step = fc.tuple(fc.array(change), fc.constantFrom(0, 100, 10_000), fc.boolean());
  const property = fc.property(fc.array(step, { maxLength: 6 }), fc.nat(5000), (steps, start) => {
    const [split, whole, model] = [new StoredMap(), new StoredMap(), new NaiveMap()];
    const roots: [PageRef | null, PageRef | null][] = [[null, null]];
    for (const [changes, limitBytes, evicts] of steps) {
      for (const each of changes) model.apply(each);
      const [root, wholeRoot] = [split.commit(changes, limitBytes).root, whole.commit(changes).root];
      for (const map of [split.map, new BlockMap(root)]) expect(split.store.entries(map)).toEqual(model.sorted());
      expect(split.references(root)).toEqual(whole.references(wholeRoot));
      for (const [older, wholeOlder] of roots) {
        expect(split.diff(older, root)).toEqual(whole.diff(wholeOlder, wholeRoot));
        expect(split.diff(root, older, start)).toEqual(whole.diff(wholeRoot, wholeOlder, start));
      }
      roots.push([root, wholeRoot]);
      expect(split.map.unwrittenBytes).toBe(0);
      if (evicts) expect(split.map.evict(0)).toBe(0);
    }
  });
  fc.assert(property, { seed: SEED, numRuns: runsInTier(150) });
});

describe('a page with a valid checksum is corrupt', () => {
  const [leaf, lower, upper] = new StoredMap().commit([aged(0, [[1]])], 0).pages.map(({ bytes }) => bytes);
  const refOf = (bytes: Uint8Array) => ({ generation: generation(1), sequence: 1, checksum: crc32(bytes), blocks: 1 });

  it.each([
    ['below the lowest level', leaf!.with(6, -3)],
    ['with a slot beyond its blocks', leaf!.with(25, 4)],
    ['if it is split at the lowest level', lower!.with(6, -2)],
    ['below level 0 in version 2', lower!.with(5, 2)],
    ['with a 17th part', upper!.with(25, 16)],
  ])('%s', (_, bytes) => {
    expect(codeOf(() => decodePage(refOf(bytes), bytes))).toBe('corrupt');
  });

  it('as a root below level 0', () => {
    const map = new BlockMap(refOf(lower!));
    expect(codeOf(() => map.install(map.missing(0), lower!))).toBe('corrupt');
  });
});
