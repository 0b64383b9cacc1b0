import { openMemoryStore } from '../../../src/blocker/index.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { blockStoreSlotContract } from '../../contract/block-store-slots.ts';
import { encrypted } from '../../contract/store-support.ts';
import { longOnly } from '../../support/long-only.ts';
import { openTwice } from '../support.ts';

async function openDeferred() {
  const store = openMemoryStore({ defer: (run) => void setImmediate(run) });
  return encrypted({ first: store, second: store, end: () => store.close() });
}

blockStoreContract('memory, encrypted', openDeferred, { guardsObjects: true, randomRuns: 10 });
blockStoreSlotContract('memory, encrypted', openDeferred);

longOnly(blockStoreContract)('file, encrypted', () => openTwice().then(encrypted), { guardsObjects: false });
