/**
 * The cost of collecting a removed volume, by the size of the store.
 *
 * Counts the store operations with which GC collects one removed volume of 100 blocks, in stores whose other maps name
 * 10^4 and 10^7 blocks. The maps and the registry are real and in memory; the other block objects are not created.
 */

import { NOON } from '../chaos/fixtures/registry.ts';
import { ScopedFixture } from '../chaos/fixtures/scoped-gc.ts';
import { MapBuilder } from '../src/mapper/index.ts';
import type { BenchResult } from './main.ts';
import { figure } from './support/figures.ts';

const REMOVED_BLOCKS = 100;
const BLOCKS_PER_MAP = 10_000;

export async function run(): Promise<BenchResult[]> {
  const few = await countOperations(1e4);
  const many = await countOperations(1e7);
  return [
    figure('one removal among 10^4 blocks', few, null, 'operations', null),
    figure('one removal among 10^7 blocks', many, null, 'operations', { of: 'ours', limit: 2 * few }),
  ];
}

async function countOperations(blocks: number): Promise<number> {
  const fixture = new ScopedFixture();
  fixture.checksDeletions = false;
  for (let count = 0; count < blocks / BLOCKS_PER_MAP; count++) await addMap(fixture, `other${count}`);
  const indexes = Array.from({ length: REMOVED_BLOCKS }, (_, index) => index);
  fixture.remove(await fixture.fill(fixture.create('removed'), indexes));
  await fixture.collectRemovals();
  if ((await fixture.stored()).length > 0) throw new Error('the removed blocks were not freed');
  return fixture.calls.length;
}

/** Adds a volume with a snapshot whose map is full. */
async function addMap(fixture: ScopedFixture, name: string): Promise<void> {
  const { registry } = fixture;
  const id = fixture.create(name);
  const { record, generation } = registry.acquire(id, 'a');
  const { store } = await fixture.store.takeOver(id, record.epoch, true);
  const builder = new MapBuilder(generation);
  for (let index = 0; index < BLOCKS_PER_MAP; index++) builder.add(index, { generation, index });
  const { pages, root } = builder.checkpoint();
  for (const page of pages) await store.writePage(page.generation, page.sequence, page.bytes);
  const snapshot = { id, epoch: record.epoch, generation: registry.reserve(id), name: `${name}@full`, root };
  registry.do({ type: 'snapshot', ...snapshot, createdAt: NOON });
}
