/** A first volume whose map has placed entries, like the clone of a deduplicated object. */
import type { Prng } from '../../../src/base/index.ts';
import { MapBuilder } from '../../../src/mapper/index.ts';
import { FIRST_SHARED_ID, fillSector, SECTOR_BYTES } from '../../checkers/never-torn-nor-foreign.ts';
import { ReferenceDisk } from './reference-disk.ts';
import type { VolumeSimulation } from './simulation.ts';

/** Mostly the indexes of other blocks, so that a lookup by the block's own index finds wrong data or none. */
const OBJECT_INDEXES = [0, 1, 2, 3, 700, 2 ** 33];

/** Adds the volume. Nothing else refers to its blocks, and some block objects serve several of them. */
export async function addPlacedVolume(sim: VolumeSimulation): Promise<void> {
  const { registry, store, prng } = sim;
  const { blockBytes, blockSectors, sizeBytes, usedBlocks } = sim.geometry;
  const { id } = registry.create(sizeBytes, blockBytes);
  const { epoch, generation } = registry.acquire(id);
  const builder = new MapBuilder(generation);
  const objects = new Map<number, number[]>();
  const values = new Map<number, number>();
  for (const block of usedBlocks) {
    const index = sim.pick(OBJECT_INDEXES);
    const ids = objects.get(index) ?? sectorIds(objects.size, blockSectors, prng);
    if (prng.chance(0.1) || block * blockBytes + ids.length * SECTOR_BYTES > sizeBytes) continue;
    objects.set(index, ids);
    builder.add(block, { generation, index });
    for (const [sector, value] of ids.entries()) values.set(block * blockSectors + sector, value);
  }
  for (const [index, ids] of objects) {
    const words = new Uint32Array((ids.length * SECTOR_BYTES) / 4);
    for (const [sector, value] of ids.entries()) fillSector(words, sector, value, 0);
    await store.writeBlock(generation, index, new Uint8Array(words.buffer));
  }
  const { pages, root } = builder.checkpoint();
  const { store: log } = await store.takeOver(id, epoch, true);
  for (const page of pages) await log.writePage(generation, page.sequence, page.bytes);
  await log.sync();
  await log.close();
  const snapshot = registry.snapshot(id, registry.reserve(id), root);
  registry.release(id);
  registry.remove(id);
  sim.addVolume(registry.clone(snapshot), ReferenceDisk.of(values));
  registry.remove(snapshot);
}

/** Returns the content of a block object. It may be shorter than a block, since trailing zeros are not stored. */
function sectorIds(object: number, blockSectors: number, prng: Prng): number[] {
  const length = prng.chance(0.5) ? blockSectors : 1 + prng.below(blockSectors / 2);
  return Array.from({ length }, (_, sector) => FIRST_SHARED_ID + object * blockSectors + sector);
}
