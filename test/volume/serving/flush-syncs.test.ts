/** The number and the timing of the syncs that a flush costs, and their safety in a power failure. */
import { afterEach, expect, test, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { SimDisk } from '../../../chaos/sim/volume/disk.ts';
import { SimStore } from '../../../chaos/sim/volume/store.ts';
import { type Epoch, type Generation, Prng, silentLog, type VolumeId } from '../../../src/base/index.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import { OpenMap, PageCache } from '../../../src/mapper/index.ts';
import { IO_FLUSH, IO_WRITE, type IoKind, VolumeIo } from '../../../src/volume/device.ts';
import { Lease } from '../../../src/volume/lease.ts';
import { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { FaultySyncs, freshDirectory, openFiles, removeDirectory } from '../../blocker/support.ts';

const VOLUME = 1 as VolumeId;
const GENERATION = 1 as Generation;
const BLOCK_BYTES = 64 * 1024;

const cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup();
});

async function openMap(blockStore: BlockStore, number = 1, bootId = 'boot'): Promise<OpenMap> {
  const epoch = number as Epoch;
  return OpenMap.open({
    blockStore,
    takeover: await blockStore.takeOver(VOLUME, epoch, false),
    volume: VOLUME,
    epoch,
    initialRoot: null,
    naming: { generation: number as Generation },
    bootId,
    cache: new PageCache(),
    log: silentLog,
  });
}

/** A volume on the file store, whose first block is written and flushed. */
async function serve() {
  const [directory, syncs] = [freshDirectory(), new FaultySyncs()];
  const clock = new ManualClock();
  const blockStore = await openFiles(directory, { files: syncs.files, clock });
  const map = await openMap(blockStore);
  cleanups.push(async () => {
    syncs.resume();
    await map.drain();
    await blockStore.close();
    removeDirectory(directory);
  });
  const lease = new Lease(clock);
  lease.extend(Number.POSITIVE_INFINITY);
  const owned = { map, epoch: 1 as Epoch, lease };
  const sizes = { sizeBytes: 100 * BLOCK_BYTES, blockSizeBytes: BLOCK_BYTES };
  const served = new ServedVolume({ blockStore, pages: map.pages, owned, ...sizes });
  const submit = (kind: IoKind, offset: number, length: number, fua: boolean) =>
    new Promise<void>((resolve, reject) => {
      const io = new (class extends VolumeIo {
        override done(error: unknown): void {
          if (error === null) resolve();
          else reject(error);
        }
      })();
      Object.assign(io, { kind, offset, length, fua, data: new Uint8Array(length).fill(1) });
      // A client's next request arrives in a later iteration of the event loop.
      setImmediate(() => served.submit(io));
    });
  const write = (block = 0, fua = false) => submit(IO_WRITE, block * BLOCK_BYTES, 512, fua);
  const flush = () => submit(IO_FLUSH, 0, 0, false);
  await write();
  await flush();
  /** Returns the number of syncs that match, from the start of `body` until the volume is idle. */
  const count = async (pattern: RegExp, body: () => Promise<unknown>) => {
    const from = syncs.log.length;
    await body();
    await map.drain();
    return syncs.log.slice(from).filter((what) => pattern.test(what)).length;
  };
  const repeat = async (intervals: number, writes: number) => {
    for (let interval = 0; interval < intervals; interval++) {
      for (let each = 0; each < writes; each++) await write();
      await flush();
    }
  };
  return { clock, served, map, syncs, write, flush, count, repeat };
}

const ANY = /./;

test.each([1, 3])('the sync starts before the flush if a client flushes after every %i writes', async (writes) => {
  const { write, flush, count, repeat } = await serve();
  expect(await count(ANY, () => repeat(8, writes))).toBe(8);
  for (let each = 1; each < writes; each++) expect(await count(ANY, write)).toBe(0);
  expect(await count(ANY, write)).toBe(1);
  expect(await count(ANY, flush)).toBe(0);
});

test('a flush waits for an early sync, and also covers the writes after it', async () => {
  const { syncs, write, flush, count, repeat } = await serve();
  await repeat(5, 1);
  const synced = await count(ANY, async () => {
    syncs.holding = ANY;
    await write();
    await expect.poll(() => syncs.heldCount, { interval: 1 }).toBe(1);
    await write();
    const flushed = flush().then(() => 'flushed');
    expect(await Promise.race([flushed, new Promise((resolve) => setImmediate(resolve, 'waits'))])).toBe('waits');
    syncs.resume();
    await flushed;
  });
  expect(synced).toBe(2);
});

test('a flush that follows an early sync makes no call to the store', async () => {
  const { map, write, flush, repeat } = await serve();
  await repeat(5, 1);
  const sync = vi.spyOn(map.store, 'sync');
  await write().then(flush);
  expect(sync).toHaveBeenCalledTimes(1);
});

test.each([
  ['a flush', false],
  ['FUA', true],
])('a write after an early sync is made durable by %s', async (_, fua) => {
  const { write, flush, count, repeat } = await serve();
  await repeat(5, 1);
  expect(await count(ANY, write)).toBe(1);
  expect(await count(ANY, () => (fua ? write(0, true) : write().then(flush)))).toBe(1);
});

test('a wrong prediction costs one sync', async () => {
  const { write, count, repeat } = await serve();
  await repeat(5, 1);
  expect(await count(ANY, () => repeat(3, 5))).toBe(3 + 1);
  await repeat(5, 1);
  const endWithFua = async () => {
    for (let each = 0; each < 6; each++) await write().then(() => write(0, true));
  };
  expect(await count(ANY, endWithFua)).toBe(6 + 1);
});

test('a failed early sync stops the volume, and a drain waits for it', async () => {
  const { served, map, syncs, write, repeat } = await serve();
  await repeat(5, 1);
  let reports = 0;
  served.onFailed = () => reports++;
  syncs.failing = ANY;
  await write();
  await served.stopAdmitting();
  expect([reports, map.failed?.code]).toEqual([1, 'io-error']);
  await expect(map.flush()).rejects.toThrow('durability is unknown');
});

test('frequent flushes list the failed syncfs calls only a few times in 100 ms', async () => {
  const { clock, syncs, repeat } = await serve();
  const readdir = vi.spyOn(syncs.files, 'readdirSync');
  const countListings = () => readdir.mock.calls.filter(([path]) => path.endsWith('/syncs')).length;
  await repeat(20, 1);
  expect(countListings()).toBe(7);
  clock.advance(100);
  await repeat(1, 1);
  expect(countListings()).toBe(8);
});

test('most flushes of a new map entry sync the journal once', async () => {
  const { write, flush, count } = await serve();
  const flushes = 32;
  const synced = await count(/journal/, async () => {
    for (let block = 1; block <= flushes; block++) await write(block).then(flush);
  });
  // One more for each sector that the journal enters with a record.
  expect(synced).toBeGreaterThan(flushes);
  expect(synced).toBeLessThanOrEqual(flushes + 6);
});

test('a power failure during the sync of a sync marker leaves a valid journal with all flushed records', async () => {
  for (let seed = 1; seed <= 400; seed++) {
    const prng = new Prng(seed);
    const store = new SimStore(new SimDisk(), seed);
    store.atOnce = 1;
    const map = await openMap(store);
    let recorded = 0;
    const record = async (count: number) => {
      for (let each = 0; each < count; each++)
        await map.recordChange({ kind: 'plain', index: recorded++, generation: GENERATION });
    };
    for (let flushes = 1 + prng.below(3); flushes > 0; flushes--) {
      await record(1 + prng.below(4));
      await map.flush();
    }
    const lastFlushed = recorded - 1;
    await record(1 + prng.below(3));
    const syncOfMarker = Promise.withResolvers<void>();
    map.store.syncJournal = () => new Promise(() => syncOfMarker.resolve());
    // Records that arrive during the sync of the objects may push the marker into the next sector.
    const syncObjects = map.store.syncObjects?.bind(map.store);
    map.store.syncObjects = () => record(prng.below(8)).then(syncObjects);
    void map.flush();
    await syncOfMarker.promise;
    store.die();
    store.disk.losePower(prng);
    const next = new SimStore(store.disk, seed);
    next.atOnce = 1;
    const { pages } = await openMap(next, 2, 'next boot');
    expect(pages.generationOf(lastFlushed), `seed ${seed}`).toBe(GENERATION);
  }
});
