/** The store contract for seals, by which an owner without a lease proves that its ownership is still in effect. */
import { describe, expect, it } from 'vitest';
import { done, eachTest, epochOf, owner, pattern, type StoreUnderTest, volumeId } from './store-support.ts';

export function blockStoreSealContract(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(`${name}: a log`, () => {
    const at = eachTest(open);
    const seal = (below: number, volume = 1) => at.other.sealLog(volumeId(volume), epochOf(below));

    it('is sealed for the epochs below the given one, in that volume only, and permanently', async () => {
      const [first, second] = [await owner(at.store, 1, 3), await owner(at.store, 2, 3)];
      await seal(3);
      expect(await Promise.all([first.isUnsealed(), first.isUnsealed()])).toEqual([true, true]);
      await seal(4);
      await seal(4);
      await seal(2);
      await first.writeHeader(pattern(1, 64));
      expect([await first.isUnsealed(), await second.isUnsealed()]).toEqual([false, true]);
    });

    it('is sealed by a takeover, but not for the new owner', async () => {
      const first = await owner(at.store, 1, 1);
      const second = await owner(at.other, 1, 2, false);
      expect([await first.isUnsealed(), await second.isUnsealed()]).toEqual([false, true]);
      const third = await owner(at.store, 1, 3, true);
      expect([await second.isUnsealed(), await third.isUnsealed()]).toEqual([false, true]);
    });

    it('is sealed before a takeover reads it', async () => {
      const old = await owner(at.store, 1, 1);
      await old.sync();
      let confirmedBytes = 0;
      const appending = (async () => {
        for (;;) {
          await done((waiter) => old.appendJournal(0, confirmedBytes, pattern(1, 16), waiter));
          if (!(await old.isUnsealed())) return;
          confirmedBytes += 16;
        }
      })().catch((error: unknown) => expect(error).toMatchObject({ code: 'stale-epoch' }));
      while (confirmedBytes === 0) await new Promise(setImmediate);
      const { segments } = await at.other.takeOver(volumeId(1), epochOf(2), false);
      await appending;
      expect(segments[0]?.bytes.byteLength).toBeGreaterThanOrEqual(confirmedBytes);
    });

    it('still accepts its owner, and the next one, after it was sealed', async () => {
      const first = await owner(at.store, 1, 1);
      await seal(2);
      await done((waiter) => first.appendJournal(0, 0, pattern(1, 16), waiter));
      await first.writeHeader(pattern(2, 64));
      expect(await at.other.readLog(volumeId(1))).toMatchObject({ epoch: 1, segments: [{ number: 0 }] });
      const { store, from, segments } = await at.other.takeOver(volumeId(1), epochOf(2), false);
      expect([from, segments.length, await store.isUnsealed()]).toEqual([1, 1, true]);
    });

    it('counts as sealed once it is missing, and is not created by a seal', async () => {
      const first = await owner(at.store, 1, 1);
      await first.sync();
      await at.other.removeLog(volumeId(1));
      expect(await first.isUnsealed()).toBe(false);
      await seal(5);
      expect(await at.other.readLog(volumeId(1))).toBeNull();
    });
  });
}
