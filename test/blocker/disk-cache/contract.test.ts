import { SimCacheDisk, withDiskCache } from '../../../chaos/fixtures/disk-cache.ts';
import { silentLog } from '../../../src/base/index.ts';
import { DiskCache, openMemoryStore } from '../../../src/blocker/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { blockStoreSlotContract } from '../../contract/block-store-slots.ts';
import { idle } from './support.ts';

async function open() {
  const store = openMemoryStore({ defer: (run) => void setImmediate(run) });
  const disk = new SimCacheDisk(queueMicrotask);
  const cache = new DiskCache({ disk, sizeBytes: 1 << 20, clock: systemClock, log: silentLog });
  cache.setStamp('stamp');
  await idle();
  const end = () => cache.close().then(() => store.close());
  return { first: withDiskCache(store, cache), second: store, end };
}

blockStoreContract('memory with a disk cache', open, { guardsObjects: true, randomRuns: 10 });
blockStoreSlotContract('memory with a disk cache', open);
