/** The store contract for node status records and the cluster's incarnation. */
import { describe, expect, it } from 'vitest';
import { NOTE_BYTES } from '../../src/blocker/index.ts';
import { eachTest, expectBytes, pattern, type StoreUnderTest } from './store-support.ts';

export function blockStoreStatusRecordContract(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(`${name}: node status records and incarnations`, () => {
    const at = eachTest(open);

    it('returns null for a node that never wrote a record', async () => {
      expect(await at.store.readNote('n1')).toBeNull();
    });

    it("returns each node's latest record to every node", async () => {
      for (let seed = 1; seed <= 5; seed++) {
        await at.store.writeNote('n1', pattern(seed, NOTE_BYTES));
        await at.other.writeNote('n1.', pattern(10 + seed, NOTE_BYTES));
        expectBytes((await at.other.readNote('n1')) as Uint8Array, pattern(seed, NOTE_BYTES));
        expectBytes((await at.store.readNote('n1.')) as Uint8Array, pattern(10 + seed, NOTE_BYTES));
      }
      expect(await at.store.readNote('n10')).toBeNull();
    });

    it('lets an earlier writer of a record overwrite it', async () => {
      await at.store.writeNote('n1', pattern(1, NOTE_BYTES));
      await at.other.writeNote('n1', pattern(2, NOTE_BYTES));
      await at.store.writeNote('n1', pattern(3, NOTE_BYTES));
      expectBytes((await at.other.readNote('n1')) as Uint8Array, pattern(3, NOTE_BYTES));
    });

    it("returns the cluster's latest incarnation to every node", async () => {
      expect(await at.other.incarnation()).toBe(0);
      for (const incarnation of [1, 7]) {
        await at.store.beginIncarnation(incarnation);
        expect([await at.store.incarnation(), await at.other.incarnation()]).toEqual([incarnation, incarnation]);
      }
    });
  });
}
