/** Node status records on a full Ceph cluster. */
import { it } from 'vitest';
import { setFull } from '../../../chaos/ceph/full.ts';
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import { STATUS_RECORD_BYTES } from '../../../src/blocker/index.ts';
import { done, expectBytes, expectCode, generationOf, owner, pattern } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { atTestEnd } from '../support/processes.ts';

requireTools(CEPH_TOOLS)('a full Ceph cluster', () => {
  it("accepts node status records, including a node's first", async () => {
    const ceph = await sharedCeph();
    const store = await openAt(newPlace(ceph));
    atTestEnd(() => store.close());
    const volume = await owner(store);
    await store.writeStatusRecord('n1', pattern(1, STATUS_RECORD_BYTES));
    atTestEnd(() => setFull(ceph, false));
    await setFull(ceph, true);
    await expectCode(
      done((waiter) => volume.object(generationOf(7), 0).create(0, pattern(1, 4096), waiter)),
      'no-space',
    );
    for (let seed = 2; seed <= 20; seed++) await store.writeStatusRecord('n1', pattern(seed, STATUS_RECORD_BYTES));
    expectBytes((await store.readStatusRecord('n1')) as Uint8Array, pattern(20, STATUS_RECORD_BYTES));
    await store.writeStatusRecord('n2', pattern(1, STATUS_RECORD_BYTES));
    expectBytes((await store.readStatusRecord('n2')) as Uint8Array, pattern(1, STATUS_RECORD_BYTES));
  });
});
