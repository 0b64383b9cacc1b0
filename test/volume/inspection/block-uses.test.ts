import { expect, it } from 'vitest';
import { ChangedBlocks } from '../../../src/volume/index.ts';

const changed = (...blocks: number[]) =>
  new ChangedBlocks(
    blocks.map((block) => ({ block })),
    10,
  );
const extent = (offset: number, length: number, zero = false) => ({ offset, length, zero });

it('adds blocks to a page of a diff, within its bounds and around its extents', () => {
  const page = { extents: [extent(22, 2, true), extent(38, 4), extent(60, 1)], next: null };
  expect(changed(0, 1, 2, 2, 4, 7, 9).addToDiff(page, 15, 75)).toEqual([
    extent(15, 7),
    extent(22, 2, true),
    extent(24, 6),
    extent(38, 12),
    extent(60, 1),
    extent(70, 5),
  ]);
});

it('adds blocks to a bitmap, whose extents still alternate', () => {
  const bitmap = (startsDirty: boolean, ...lengths: number[]) =>
    lengths.map((lengthBytes, place) => ({ lengthBytes, allocated: startsDirty === (place % 2 === 0) }));
  expect(changed(0, 1, 3, 6).addToBitmap(bitmap(false, 13, 4, 33), 15)).toEqual(bitmap(true, 5, 8, 12, 20, 5));
});
