/** The snapshot that objects are copied from. This scenario has no volume owners to create it. */
import type { VolumeId } from '../../../src/base/index.ts';
import { newMap } from '../../../src/mapper/index.ts';
import type { SimRegistry } from '../volume/registry.ts';
import type { SteppedStore } from '../volume/setting.ts';

const DISK_BYTES = 1 << 20;

/** Creates a snapshot with these blocks, and removes its volume. */
export async function makeSnapshot(
  registry: SimRegistry,
  store: SteppedStore,
  blocks: readonly Uint8Array[],
): Promise<VolumeId> {
  const { id } = registry.create(DISK_BYTES, DISK_BYTES);
  const { epoch, generation } = registry.acquire(id);
  const { store: log } = await store.takeOver(id, epoch, true);
  for (const [index, bytes] of blocks.entries()) await store.writeBlock(generation, index, bytes);
  const { pages, root } = newMap([{ generation, first: 0, count: blocks.length }], generation);
  for (const page of pages) await log.writePage(generation, page.sequence, page.bytes);
  await log.sync();
  await log.close();
  const snapshot = registry.snapshot(id, registry.reserve(id), root);
  registry.release(id);
  registry.remove(id);
  return snapshot;
}
