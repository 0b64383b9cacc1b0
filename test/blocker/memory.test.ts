import { openMemoryStore } from '../../src/blocker/index.ts';
import { blockStoreContract } from '../contract/block-store.ts';
import { blockStoreSlotContract } from '../contract/block-store-slots.ts';

const open = async (store: ReturnType<typeof openMemoryStore>) => ({
  first: store,
  second: store,
  end: () => store.close(),
});

blockStoreContract('memory', () => open(openMemoryStore()), { guardsObjects: true });

// As in the simulator, every operation completes in a later event loop iteration.
blockStoreContract('memory, deferred', () => open(openMemoryStore({ defer: (run) => void setImmediate(run) })), {
  guardsObjects: true,
});

blockStoreSlotContract('memory', () => open(openMemoryStore()));
