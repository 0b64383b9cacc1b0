/** The number of blocks that volumes cache, counted by their handles to block objects. */
import { expect, it } from 'vitest';
import type { BlockStore } from '../../../src/blocker/index.ts';
import type { PagedTree } from '../../../src/mapper/index.ts';
import { BlockBudget } from '../../../src/volume/serving/block-budget.ts';
import { ServedVolume } from '../../../src/volume/serving/served-volume.ts';

const BLOCK_BYTES = 65_536;

/** A snapshot in which every block has this many objects. */
function snapshot(blockBudget: BlockBudget, sourceCount = 1) {
  const sources = Array.from({ length: sourceCount }, (_, at) => ({ generation: 1 + at, index: 0 }));
  const handles = { open: 0, taken: 0 };
  const immutableObject = () => {
    handles.open++;
    handles.taken++;
    return { release: () => handles.open-- };
  };
  const served = new ServedVolume({
    blockStore: { immutableObject } as unknown as BlockStore,
    pages: { generationOf: () => 1, entryOf: () => ({ sources }) } as unknown as PagedTree,
    owned: null,
    sizeBytes: BLOCK_BYTES * 100_000,
    blockSizeBytes: BLOCK_BYTES,
    blockBudget,
  });
  const touch = (count: number) => {
    for (let index = 0; index < count; index++) served.blockOf(index);
    return handles;
  };
  return { served, touch };
}

it('keeps the blocks of a 64 GiB volume', () => {
  const { touch } = snapshot(new BlockBudget());
  touch(16_384);
  expect(touch(16_384).taken).toBe(16_384);
  expect(touch(40_000).open).toBeLessThanOrEqual(16_385);
});

it('bounds all volumes together, and passes on what a volume has dropped', () => {
  const budget = new BlockBudget({ total: 100, fewestPerVolume: 10, mostPerVolume: 80 });
  const volumes = Array.from({ length: 20 }, () => snapshot(budget));
  const open = volumes.map(({ touch }) => touch(80).open);
  expect(open[0]).toBe(80);
  expect(open.reduce((sum, count) => sum + count)).toBeLessThanOrEqual(100 + 20 * 11);
  expect(snapshot(budget).touch(10).open).toBe(10);
  for (const { served } of volumes) served.forgetBlocks();
  expect(snapshot(budget).touch(80).open).toBe(80);
});

it('counts each source of a block towards the total', () => {
  const budget = new BlockBudget({ total: 100, fewestPerVolume: 10, mostPerVolume: 80 });
  const aged = snapshot(budget, 8);
  expect(aged.touch(80).open).toBeLessThanOrEqual(100 + 2 * 8);
  aged.served.forgetBlocks();
  expect(snapshot(budget).touch(80).open).toBe(80);
});

it('does not scan all blocks for each new one while none can be evicted', () => {
  const { served } = snapshot(new BlockBudget({ total: 100, fewestPerVolume: 10, mostPerVolume: 80 }));
  let visits = 0;
  const get = () => ++visits < 0;
  for (let index = 0; index < 2000; index++) Object.defineProperty(served.blockOf(index), 'idle', { get });
  expect(visits).toBeLessThan(10 * 2000);
});
