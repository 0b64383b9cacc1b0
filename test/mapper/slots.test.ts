/** The header's flag for the slots of a write log. */
import { expect, it, vi } from 'vitest';
import { openMap } from '../../chaos/fixtures/served-volume.ts';
import { viewOf } from '../../src/base/index.ts';
import { type BlockStore, openMemoryStore } from '../../src/blocker/index.ts';
import { decodeHeader } from '../../src/mapper/index.ts';
import { generationOf, volumeId } from '../contract/store-support.ts';

async function storedHeader(store: BlockStore) {
  const bytes = (await store.readHeader(volumeId(1)))!;
  return { version: viewOf(bytes).getUint16(4), hasSlots: decodeHeader(bytes, volumeId(1)).header.hasSlots };
}

it('a header gets version 3 for the first slot, and keeps it across checkpoints, snapshots and owners', async () => {
  const store = openMemoryStore();
  const first = await openMap(store, 1);
  const slots = first.openSlots()!;
  await slots.sealHeader();
  await first.checkpoint();
  expect(await storedHeader(store)).toEqual({ version: 2, hasSlots: undefined });
  const written = vi.spyOn(first.store, 'writeHeader');
  for (const slot of [0, 1]) await slots.create(slot);
  expect(written).toHaveBeenCalledOnce();
  await (await first.createSnapshotPoint(generationOf(101))).durable;
  await (await openMap(store, 2)).checkpoint();
  expect(await storedHeader(store)).toEqual({ version: 3, hasSlots: true });
});

it('no slot is created until that header is stored', async () => {
  const store = openMemoryStore();
  const map = await openMap(store, 1);
  const slots = map.openSlots()!;
  vi.spyOn(map.store, 'writeHeader').mockRejectedValueOnce(new Error('injected'));
  await expect(slots.create(0)).rejects.toThrow('injected');
  expect(await slots.sealAndRead(0)).toBeNull();
  await slots.create(0);
  expect(await storedHeader(store)).toEqual({ version: 3, hasSlots: true });
  expect(await slots.sealAndRead(0)).toHaveLength(0);
});
