import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { type Epoch, type Generation, Prng, type VolumeId } from '../../../src/base/index.ts';
import {
  countBlocks,
  hasBlock,
  MAX_RANGES,
  NO_BLOCKS,
  nextBlock,
  withoutRange,
  withRange,
} from '../../../src/mapper/core/block-ranges.ts';
import { decodeHeader, encodeHeader } from '../../../src/mapper/core/header.ts';
import { applyGenerations, NO_GENERATIONS } from '../../../src/mapper/core/live.ts';

test('a set of ranges has the same blocks as an array of flags', () => {
  const prng = new Prng(1);
  const flags = new Array<boolean>(50).fill(false);
  let ranges = NO_BLOCKS;
  for (let step = 0; step < 500; step++) {
    const [first, isAdded] = [prng.below(40), prng.chance(0.5)];
    const end = first + prng.below(8);
    ranges = (isAdded ? withRange : withoutRange)(ranges, first, end);
    flags.fill(isAdded, first, end);
    expect(flags.map((_, index) => hasBlock(ranges, index))).toEqual(flags);
    expect(ranges).toEqual([...new Set(ranges)].sort((a, b) => a - b));
    expect(nextBlock(ranges, first) ?? -1).toBe(flags.indexOf(true, first));
    expect(countBlocks(ranges, 5, 30)).toBe(flags.slice(5, 30).filter(Boolean).length);
  }
});

test('a set at its limit loses no block', () => {
  const blocks = Array.from({ length: MAX_RANGES + 100 }, (_, place) => place * place);
  const ranges = blocks.reduce((set, index) => withRange(set, index, index + 1), NO_BLOCKS);
  expect(ranges.length).toBe(2 * MAX_RANGES);
  expect(blocks.every((index) => hasBlock(ranges, index))).toBe(true);
});

test('only a header with regions has version 2, and invalid regions are damage', () => {
  const [volume, epoch] = [1 as VolumeId, 2 as Epoch];
  const live = applyGenerations(NO_GENERATIONS, { kind: 'takeover', generation: 1 as Generation });
  const plain = { ...live, root: null, segment: 0 };
  const header = { ...plain, regions: { hot: [0, 64, 128, 2 ** 42], unfenced: [7, 9] } };
  expect([plain, header].map((each) => encodeHeader(volume, epoch, each)[5])).toEqual([1, 2]);
  expect(decodeHeader(encodeHeader(volume, epoch, header), volume).header).toEqual(header);
  const disordered = Buffer.from(encodeHeader(volume, epoch, { ...plain, regions: { hot: [9, 10], unfenced: [] } }));
  disordered.writeUInt8(7, disordered.length - 5);
  disordered.writeUInt32BE(crc32(disordered.subarray(0, -4)), disordered.length - 4);
  expect(() => decodeHeader(disordered, volume)).toThrow('has regions out of order');
});
