/** The store contract for the slots of a write log. Every driver that has slots runs this suite. */
import { describe, expect, it } from 'vitest';
import { EMPTY } from '../../src/base/index.ts';
import type { BlockStore, SlotStore } from '../../src/blocker/index.ts';
import {
  done,
  eachTest,
  expectBytes,
  expectCode,
  joined,
  owner,
  pattern,
  type StoreUnderTest,
  volumeId,
} from './store-support.ts';

const PAGE = 4096;

const slotsOf = async (store: BlockStore, epoch: number, volume = 1) =>
  (await owner(store, volume, epoch, false)).slots!;

/** Adds a slot as the write log does: it is created, counted and written. */
export async function addSlot(slots: SlotStore, slot: number, bytes: Uint8Array): Promise<void> {
  await slots.create(slot);
  await slots.setCount(slot + 1);
  await slots.write(slot, 0, bytes, false);
}

export async function listed<Name>(batches: AsyncIterable<readonly Name[]>): Promise<Name[]> {
  const names: Name[] = [];
  for await (const batch of batches) names.push(...batch);
  return names;
}

export function blockStoreSlotContract(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(`${name}: slots`, () => {
    const at = eachTest(open);

    it('are appended to, replaced and emptied, and a read creates none', async () => {
      const first = await slotsOf(at.store, 1);
      expect([await first.sealHeader(), await first.sealAndRead(0)]).toEqual([0, null]);
      for (const slot of [0, 1, 2]) await addSlot(first, slot, pattern(slot, 2 * PAGE));
      await first.write(0, 2 * PAGE, pattern(3, 100 * PAGE), false);
      await first.write(1, 0, pattern(4, PAGE), false);
      await first.write(2, 0, EMPTY, true);
      const second = await slotsOf(at.other, 2);
      expect([await second.sealHeader(), await second.sealHeader()]).toEqual([3, 3]);
      expectBytes((await second.sealAndRead(0))!, joined(pattern(0, 2 * PAGE), pattern(3, 100 * PAGE)));
      expectBytes((await second.sealAndRead(1))!, pattern(4, PAGE));
      expectBytes((await second.sealAndRead(2))!, EMPTY);
      expect(await second.sealAndRead(3)).toBeNull();
      await expectCode(second.write(3, 0, pattern(5, PAGE), false), 'stale-epoch');
      expect(await second.sealAndRead(3)).toBeNull();
    });

    it('can be read without a takeover, which fences no owner', async () => {
      const read = () => at.other.readSlots!(volumeId(1));
      expect(await read()).toEqual([]);
      const slots = await slotsOf(at.store, 1);
      expect(await read()).toEqual([]);
      await addSlot(slots, 0, pattern(1, 100 * PAGE));
      await addSlot(slots, 1, EMPTY);
      await slots.setCount(3);
      const contents = await read();
      expect(contents.map((content) => content?.byteLength)).toEqual([100 * PAGE, 0, undefined]);
      expectBytes(contents[0]!, pattern(1, 100 * PAGE));
      await slots.write(1, 0, pattern(2, PAGE), false);
    });

    it('refuse an older epoch once they are sealed, also after a replacement', async () => {
      const old = await slotsOf(at.store, 1);
      await addSlot(old, 0, pattern(1, PAGE));
      await old.create(1);
      const next = await slotsOf(at.other, 2);
      expect(await next.sealHeader()).toBe(1);
      await next.sealAndRead(0);
      await next.create(1);
      await next.write(0, 0, pattern(2, PAGE), false);
      for (const refused of [
        () => old.sealHeader(),
        () => old.setCount(2),
        () => old.sealAndRead(0),
        () => old.create(1),
        () => old.write(0, PAGE, pattern(3, PAGE), false),
        () => old.write(0, 0, EMPTY, true),
        () => old.write(1, 0, pattern(3, PAGE), true),
      ])
        await expectCode(refused(), 'stale-epoch');
      expect(await next.sealHeader()).toBe(1);
      expectBytes((await next.sealAndRead(0))!, pattern(2, PAGE));
      expectBytes((await next.sealAndRead(1))!, EMPTY);
    });

    it('are independent of the header and the journal, and fail once their store is closed', async () => {
      const volume = await owner(at.store);
      const append = (segment: number) => done((waiter) => volume.appendJournal(segment, 0, pattern(1, 16), waiter));
      await Promise.all([append(1), addSlot(volume.slots!, 0, pattern(2, PAGE))]);
      await append(2);
      await volume.writeHeader(pattern(3, 64));
      await volume.dropSegments(2);
      await Promise.all([volume.slots!.write(0, PAGE, pattern(4, PAGE), false), volume.close()]);
      await expectCode(volume.slots!.write(0, 0, EMPTY, true), 'io-error');
      const next = await slotsOf(at.other, 2);
      expect((await at.other.readLog(volumeId(1)))?.segments.map(({ number }) => number)).toEqual([2]);
      expect(await next.sealHeader()).toBe(1);
      expectBytes((await next.sealAndRead(0))!, joined(pattern(2, PAGE), pattern(4, PAGE)));
    });

    it('are no garbage, and are removed with their log, including one that is not counted yet', async () => {
      const [counted, uncounted] = [await slotsOf(at.store, 1, 1), await slotsOf(at.store, 1, 2)];
      await addSlot(counted, 0, pattern(1, PAGE));
      await counted.create(1);
      await uncounted.create(0);
      const logs = async () => new Set(await listed(at.other.listLogs()));
      expect(await logs()).toEqual(new Set([1, 2]));
      expect(await listed(at.other.list('page', () => true))).toEqual([]);
      await at.other.removeLog(volumeId(2));
      expectBytes((await counted.sealAndRead(0))!, pattern(1, PAGE));
      await at.other.removeLog(volumeId(1));
      await expectCode(counted.write(0, 0, pattern(2, PAGE), false), 'stale-epoch');
      await expectCode(counted.setCount(2), 'stale-epoch');
      const reads = [counted.sealAndRead(0), counted.sealAndRead(1), uncounted.sealAndRead(0)];
      expect(await Promise.all(reads)).toEqual([null, null, null]);
      expect(await logs()).toEqual(new Set());
    });
  });
}
