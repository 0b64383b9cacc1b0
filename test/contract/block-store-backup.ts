/** The store contract for disaster recovery: storing the parts of the registry backup. */
import { describe, expect, it } from 'vitest';
import { eachTest, expectBytes, pattern, type StoreUnderTest } from './store-support.ts';

const PART = { set: 2 ** 48 - 1, part: 0 };

export function blockStoreBackupContract(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(`${name}: registry backup`, () => {
    const at = eachTest(open);

    it('returns the latest content of each part to every node, for any length', async () => {
      const other = { ...PART, part: 1 };
      expect(await at.store.backups.readPart(PART)).toBeNull();
      for (const [seed, length] of [3000, 700_000, 0, 5].entries()) {
        await at.store.backups.writePart(PART, pattern(seed, length));
        await at.other.backups.writePart(other, pattern(9 + seed, 100));
        expectBytes((await at.other.backups.readPart(PART)) as Uint8Array, pattern(seed, length));
      }
      expectBytes((await at.store.backups.readPart(other)) as Uint8Array, pattern(12, 100));
    });

    it('lists the existing parts, which GC does not see', async () => {
      const names = [PART, { set: 1, part: 0 }, { set: 1, part: 31 }];
      expect(await at.store.backups.listParts()).toEqual([]);
      for (const name of names) await at.store.backups.writePart(name, pattern(1, 10));
      const listed = [...(await at.other.backups.listParts())].sort((a, b) => b.set - a.set || a.part - b.part);
      expect(listed).toEqual(names);
      for (const kind of ['object', 'page'] as const)
        for await (const batch of at.store.list(kind, () => true)) expect(batch).toEqual([]);
      for await (const batch of at.store.listLogs()) expect(batch).toEqual([]);
      expect(await at.store.backups.removePart(PART)).toBe(true);
      expect(await at.other.backups.removePart(PART)).toBe(false);
      expect(await at.store.backups.readPart(PART)).toBeNull();
      expect(await at.store.backups.listParts()).toHaveLength(2);
    });
  });
}
