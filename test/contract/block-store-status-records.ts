/** The store contract for node status records and the cluster's incarnation. */
import { describe, expect, it } from 'vitest';
import { STATUS_RECORD_BYTES } from '../../src/blocker/index.ts';
import { eachTest, expectBytes, pattern, type StoreUnderTest } from './store-support.ts';

export function blockStoreStatusRecordContract(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(`${name}: node status records and incarnations`, () => {
    const at = eachTest(open);

    it('returns null for a node that never wrote a record', async () => {
      expect(await at.store.readStatusRecord('n1')).toBeNull();
    });

    it("returns each node's latest record to every node", async () => {
      for (let seed = 1; seed <= 5; seed++) {
        await at.store.writeStatusRecord('n1', pattern(seed, STATUS_RECORD_BYTES));
        await at.other.writeStatusRecord('n1.', pattern(10 + seed, STATUS_RECORD_BYTES));
        expectBytes((await at.other.readStatusRecord('n1')) as Uint8Array, pattern(seed, STATUS_RECORD_BYTES));
        expectBytes((await at.store.readStatusRecord('n1.')) as Uint8Array, pattern(10 + seed, STATUS_RECORD_BYTES));
      }
      expect(await at.store.readStatusRecord('n10')).toBeNull();
    });

    it("removes one node's record, also if it has none", async () => {
      await at.store.removeStatusRecord('n1');
      for (const node of ['n1', 'n2']) await at.store.writeStatusRecord(node, pattern(1, STATUS_RECORD_BYTES));
      await at.other.removeStatusRecord('n1');
      await at.other.removeStatusRecord('n1');
      expect(await at.store.readStatusRecord('n1')).toBeNull();
      expect(await at.store.readStatusRecord('n2')).not.toBeNull();
    });

    it('lets an earlier writer of a record overwrite it', async () => {
      await at.store.writeStatusRecord('n1', pattern(1, STATUS_RECORD_BYTES));
      await at.other.writeStatusRecord('n1', pattern(2, STATUS_RECORD_BYTES));
      await at.store.writeStatusRecord('n1', pattern(3, STATUS_RECORD_BYTES));
      expectBytes((await at.other.readStatusRecord('n1')) as Uint8Array, pattern(3, STATUS_RECORD_BYTES));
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
