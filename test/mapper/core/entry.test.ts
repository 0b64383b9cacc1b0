import { deepStrictEqual } from 'node:assert/strict';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { crc32, viewOf } from '../../../src/base/index.ts';
import {
  type BlockEntry,
  countUnits,
  extentsOf,
  hasBitmapForm,
  plainEntry,
  sourceAt,
  withUnits,
} from '../../../src/mapper/core/entry.ts';
import { extentFormBytes, readExtentForm, writeExtentForm } from '../../../src/mapper/core/entry-codec.ts';
import { frameSeed } from '../../../src/mapper/core/journal.ts';
import { visitJournalReferences } from '../../../src/mapper/core/journal-references.ts';
import { Leaf } from '../../../src/mapper/core/leaf.ts';
import { salvageChanges } from '../../../src/mapper/core/salvage.ts';
import { entryChange } from '../../../src/mapper/core/types.ts';
import { SEED } from '../../support/seed.ts';
import { read, Segment, volume } from './segments.ts';
import { aged, agedEntry, anyWrites, codeOf, generation, partial, partialEntry, plain } from './support.ts';

const objectOf = (value: number, index = 0) => ({ generation: generation(value), index });
const units = (first: number, count: number, stride = 1) =>
  Array.from({ length: count }, (_, at) => first + at * stride);
/** The writes after which neighboring units never have the same source. */
const interleaved = (sources: number) => units(1, sources - 1).map((first) => units(first, 1024 / sources, sources));

function encode(entry: BlockEntry): Buffer {
  const bytes = Buffer.alloc(extentFormBytes(entry));
  expect(writeExtentForm(viewOf(bytes), 0, entry)).toBe(bytes.length);
  return bytes;
}

const decode = (bytes: Uint8Array) => readExtentForm(viewOf(bytes), 0, bytes.length, 0);
const fromHex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex');

describe('an entry', () => {
  it('agrees with an array of units after any writes and snapshots, also when it is replayed', () => {
    const range = fc
      .tuple(fc.nat(1023), fc.constantFrom(1, 2, 16, 300, 1024), fc.constantFrom(1, 16))
      .map(([at, length, step]) => ({ first: at - (at % step), end: Math.min(at - (at % step) + length, 1024) }));
    const scattered = anyWrites.map(([written]) => written!.map((first) => ({ first, end: first + 1 })));
    const steps = fc.array(
      fc.tuple(fc.boolean(), fc.oneof(fc.array(range, { minLength: 1, maxLength: 3 }), scattered)),
      { maxLength: 20, size: 'max' },
    );
    const property = fc.property(steps, range, (history, { first, end }) => {
      const model = new Array<number>(1024).fill(1);
      let entry = plainEntry(objectOf(1, 77));
      let own = 2;
      for (const [isAfterSnapshot, ranges] of history) {
        if (isAfterSnapshot && entry.sources.length < 8) own++;
        entry = withUnits(entry, objectOf(own), ranges);
        for (const each of ranges) model.fill(own, each.first, each.end);
        const generations = entry.sources.map((source) => source.generation);
        deepStrictEqual(
          generations,
          [...new Set(model)].sort((a, b) => b - a),
        );
        deepStrictEqual(
          model.map((_, unit) => generations[sourceAt(entry, unit)]),
          model,
        );
        deepStrictEqual(
          countUnits(entry),
          generations.map((value) => model.filter((each) => each === value).length),
        );
        deepStrictEqual(entry.sources[0].peakUnits, countUnits(entry)[0]);
        const starts = units(first, end - first).filter((unit) => unit === first || model[unit] !== model[unit - 1]);
        deepStrictEqual(
          extentsOf(entry, first, end),
          starts.map((unit, at) => ({ first: unit, end: starts[at + 1] ?? end, source: sourceAt(entry, unit) })),
        );
        const changes = [entryChange(0, entry), plain(1, 1)];
        deepStrictEqual(read([new Segment(1).append(changes).found]).changes, changes);
      }
    });
    fc.assert(property, { seed: SEED, numRuns: 60 });
  });

  it.each([2, 4, 8])('with %i interleaved sources is the same whether it gains units singly or at once', (sources) => {
    const written = [...interleaved(sources).at(-1)!, ...units(0, 128, 8), ...units(0, 1024)];
    const ranges = written.map((first) => ({ first, end: first + 1 }));
    const older = agedEntry(0, interleaved(sources).slice(0, -1));
    let entry = older;
    for (const [at, range] of ranges.entries()) {
      entry = withUnits(entry, objectOf(20), [range]);
      deepStrictEqual(entry, withUnits(older, objectOf(20), ranges.slice(0, at + 1)));
    }
  });

  it('takes a ninth source only in place of another, and never a base as its own object', () => {
    const full = agedEntry(
      0,
      units(1, 7).map((unit) => [unit]),
    );
    expect(() => withUnits(full, objectOf(9), [{ first: 0, end: 1 }])).toThrow('bounded number of sources');
    expect(() => withUnits(full, objectOf(2), [{ first: 1, end: 2 }])).toThrow('never becomes the own object');
    const { sources } = withUnits(full, objectOf(9), [{ first: 3, end: 4 }]);
    expect(sources.map((source) => source.generation)).toEqual([9, 8, 7, 6, 5, 3, 2, 1]);
  });

  it('keeps the peak units of a source that loses some', () => {
    const entry = agedEntry(0, [units(0, 10), units(0, 9)]);
    expect(entry.sources.map(({ peakUnits }) => peakUnits)).toEqual([9, 10, 1024]);
  });

  it('returns to the bitmap form, and becomes plain, as soon as it can', () => {
    expect(aged(0, [[17], units(16, 16)])).toEqual(partial(0, 3, 1, 0b10));
    expect(agedEntry(0, [units(16, 1008), units(0, 16)])).toEqual(partialEntry(0, 3, 2));
    expect(hasBitmapForm(agedEntry(0, [units(0, 16), units(16, 16)]))).toBe(false);
    expect(aged(0, [[17], units(0, 1024)])).toEqual(plain(0, 3));
  });

  it('counts toward the memory of its leaf until it is replaced or dropped', () => {
    const leaf = new Leaf(0);
    const bytesWith = (writes: number[][]) => leaf.setPartial(0, agedEntry(0, writes)) && leaf.bytes;
    const small = Number(bytesWith([[1]]));
    expect(bytesWith(interleaved(8))).toBeGreaterThan(small + 384);
    leaf.truncate(0);
    expect(bytesWith([[1]])).toBe(small);
  });
});

describe('the extent form', () => {
  it('takes a few bytes for a few writes, and at most three bits for each unit', () => {
    const sizes = [[[5]], interleaved(2), interleaved(4), interleaved(8)].map(
      (writes) => encode(agedEntry(0, writes)).length,
    );
    expect(sizes).toEqual([14, 9 + 128, 15 + 256, 27 + 384]);
    expect(encode(agedEntry(0, interleaved(8))).subarray(27)).toEqual(fromHex('5555 3333 0f0f'.repeat(64)));
  });

  it('round-trips on both sides of the change from runs to bit planes, and with the largest numbers', () => {
    const largest = objectOf(Number.MAX_SAFE_INTEGER);
    for (const sources of [0, 1, 3])
      for (let count = 28; count < 100; count++)
        for (const start of [0, 1]) {
          const older = agedEntry(
            0,
            units(1000, sources).map((unit) => [unit]),
            Number.MAX_SAFE_INTEGER,
          );
          const entry = withUnits(
            older,
            largest,
            units(start, count, 2).map((first) => ({ first, end: first + 1 })),
          );
          deepStrictEqual(decode(encode(entry)), entry);
        }
  });

  it.each([
    ['one source', '01 00 01 0201 0000'],
    [
      'nine sources',
      `09 00 09 ${units(1, 9)
        .map((at) => `0${at}01`)
        .join('')} 0000 0011 0022 0033 0044 0055 0066 0077 0088`,
    ],
    ['a placed own object', '02 01 02 020501 0101 0000 0011'],
    ['a placed source that it lacks', '02 04 02 0201 0101 0000 0011'],
    ['a needless index', '02 02 02 0201 010001 0000 0011'],
    ['no own object', '02 00 02 0001 0101 0000 0011'],
    ['a source twice', '02 00 02 0201 0201 0000 0011'],
    ['a padded number', '02 00 02 8200 0101 0000 0011'],
    ['an unsafe number', '02 00 02 808080808080801001 0101 0000 0011'],
    ['too many peak units', '02 00 02 0201 018108 0000 0011'],
    ['no runs', '02 00 00 0201 0101'],
    ['a gap at its start', '02 00 02 0201 0101 0010 0021'],
    ['an empty run', '02 00 03 0201 0101 0000 0011 0010'],
    ['a run beyond the block', '02 00 03 0201 0101 0000 0011 4000'],
    ['a split run', '02 00 03 0201 0101 0000 0011 0021'],
    ['a run of an unknown source', '02 00 03 0201 0101 0000 0011 0022'],
    ['an unused base', '03 00 02 0301 0201 0101 0000 0011'],
    ['the content of a bitmap', '02 00 02 0201 0101 0000 0101'],
    ['planes with few runs', `02 00 40 0201 0101 0001 ${'0000'.repeat(63)}`],
    ['planes with an unknown source', `03 00 80 0301 0201 0101 ${'5555 3333'.repeat(64)}`],
    ['planes with an unused base', `03 00 80 0301 0201 0101 ${'5555 0000'.repeat(64)}`],
    ['too many words', `02 00 41 0201 0101 ${'5555'.repeat(65)}`],
    ['a missing byte', '02 00 02 0201 0101 0000 00'],
  ])('is invalid with %s', (_, text) => {
    expect(decode(fromHex('02 00 02 0201 0101 0000 0011'))).not.toBeNull();
    expect(decode(fromHex(text))).toBeNull();
  });
});

describe('a journal record with extents', () => {
  it('names all of its sources for GC, in a frame of any size', () => {
    const changes = units(0, 40).map((index) => aged(index, interleaved(8), 900));
    const { found } = new Segment(1).append(changes);
    const names = new Set<string>();
    visitJournalReferences([found], volume, 1, (value, index) => names.add(`${value}/${index}`));
    expect([names.size, names.has('1/900')]).toEqual([40 * 7 + 1, true]);
    expect(read([found]).changes).toEqual(changes);
  });

  it('is corrupt if it exceeds its frame, and a salvage keeps the earlier ones', () => {
    const first = aged(0, [[1], [2]]);
    const { bytes, ends, found } = new Segment(1).append([first]).append([aged(3, [[5]])]);
    const record = bytes.subarray(ends[0]! + 36, -4);
    expect(Buffer.from(record)).toEqual(fromHex('0e 0000000000000003 02 00 03 0201 018008 0001 0050 0061'));
    record[11] = 4;
    viewOf(bytes).setUint32(bytes.length - 4, crc32(bytes.subarray(ends[0], -4), frameSeed(volume, 1)));
    expect(codeOf(() => read([found]))).toBe('corrupt');
    expect(salvageChanges([found], volume, 1)).toEqual([first]);
  });
});
