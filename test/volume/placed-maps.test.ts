/** The readers of stored maps distinguish the index of a block from that of its block object. */
import { expect, it } from 'vitest';
import type { Epoch, Generation, VolumeId } from '../../src/base/index.ts';
import { openMemoryStore } from '../../src/blocker/index.ts';
import { MapBuilder, storedJournal } from '../../src/mapper/index.ts';
import { blocksOf } from '../../src/recovery/log-inspection.ts';
import { checkMap } from '../../src/volume/check.ts';
import { Segment, volume } from '../mapper/core/segments.ts';
import { placedPartial } from '../mapper/core/support.ts';

const generation = 1 as Generation;

it('a check and an adoption look up the block object of a placed entry, and measure the disk by its blocks', async () => {
  const store = openMemoryStore();
  const builder = new MapBuilder(2 as Generation);
  for (const block of [0, 2]) builder.add(block, { generation, index: 900 });
  const { pages, root } = builder.checkpoint();
  const { store: log } = await store.takeOver(1 as VolumeId, 1 as Epoch, true);
  for (const page of pages) await log.writePage(page.generation, page.sequence, page.bytes);
  const check = async (blocks: number) =>
    (await checkMap(store, { root, sizeBytes: blocks << 16, blockSizeBytes: 1 << 16, writtenElsewhere: new Map() }))
      .problems;
  expect(await check(3)).toEqual([0, 2].map((block) => `block ${block}: its object 900 of generation 1 is missing`));
  await store.writeBlock(generation, 900, Buffer.from('data'));
  expect([await check(3), await check(2)]).toEqual([[], ['block 2: beyond the end of the volume']]);
  expect(await blocksOf(store, { id: null, root })).toMatchObject({ blocks: 3, problem: null });
});

it('a stored journal names the base of a partial block by its own index', () => {
  const segments = [new Segment(1).append([placedPartial(3, 2, 1, 900)]).found];
  const { blocks } = storedJournal({ epoch: 1 as Epoch, header: null, segments }, volume);
  expect([...blocks]).toEqual([
    [
      3,
      [
        { generation: 2, index: 3 },
        { generation: 1, index: 900 },
      ],
    ],
  ]);
});
