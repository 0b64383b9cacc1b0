/** The driver `rados` against a real Ceph. */
import { beforeAll, expect, it, vi } from 'vitest';
import { type CephCluster, createErasureCodedPool } from '../../../chaos/ceph/cluster.ts';
import { newPlace, openAt } from '../../../chaos/ceph/stores.ts';
import { BLOCK, openMap, serve } from '../../../chaos/fixtures/served-volume.ts';
import { read, write } from '../../../chaos/sim/ownership/io.ts';
import { type PoolReport, RadosInspector } from '../../../src/blocker/index.ts';
import { type NativeBinding, WRITE_FULL, ZERO } from '../../../src/blocker/rados/binding.ts';
import { RadosClient } from '../../../src/blocker/rados/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { Device } from '../../../src/volume/index.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { blockStoreSlotContract } from '../../contract/block-store-slots.ts';
import {
  done,
  encrypted,
  expectBytes,
  expectCode,
  generationOf,
  owner,
  pattern,
  readOf,
  volumeId,
} from '../../contract/store-support.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, osdAlignmentCopies, osdOperations, sharedCeph } from '../support/ceph.ts';
import { atTestEnd, run } from '../support/processes.ts';

requireTools(CEPH_TOOLS)('the rados store', () => {
  let ceph: CephCluster;

  beforeAll(async () => {
    ceph = await sharedCeph();
  });

  /** Two nodes of one cluster, in a namespace of their own. */
  async function open() {
    const place = newPlace(ceph);
    const [first, second] = await Promise.all([openAt(place), openAt(place)]);
    const end = async () => {
      await Promise.all([first.close(), second.close()]);
    };
    return { first, second, end };
  }

  const promises = { guardsObjects: true, durableAtOnce: true, tellsUsage: false, randomRuns: 8 };
  blockStoreContract('rados', open, promises);
  longOnly(blockStoreSlotContract)('rados', open);
  longOnly(blockStoreContract)('rados, encrypted', () => open().then(encrypted), promises);

  async function createObject() {
    const { first, second, end } = await open();
    atTestEnd(end);
    const volume = await owner(first);
    const object = volume.object(generationOf(1), 1);
    await done((waiter) => object.create(0, new Uint8Array(1), waiter));
    return { volume, object, second };
  }

  it("measures an object without its holes, through librados' C++ interface", async () => {
    const { object, second } = await createObject();
    await done((waiter) => object.write(1 << 20, pattern(1, 4096), waiter));
    const [bytes] = await second.meter!.sizesOf('object', [{ generation: generationOf(1), index: 1 }]);
    expect(bytes).toBeGreaterThanOrEqual(4096);
    expect(bytes).toBeLessThanOrEqual(8192);
  });

  it('reports its space if the monitors do not list the OSDs', async () => {
    const { second: store } = await createObject();
    const { client } = store as unknown as { client: { binding: NativeBinding } };
    const { binding } = client;
    client.binding = {
      ...binding,
      monitorCommand: (cluster, slot, json) => binding.monitorCommand(cluster, slot, json.replace('tree', 'unknown')),
    };
    expect(await store.status()).toMatchObject({ usedBytes: expect.any(Number) });
  });

  longOnly(it)('completes the listings in flight when it closes, and refuses later ones', async () => {
    const store = await openAt(newPlace(ceph));
    await store.writeBlock(generationOf(1), 0, pattern(1, 4096));
    const list = async () => {
      let objects = 0;
      for await (const batch of store.list('object', () => true)) objects += batch.length;
      return objects;
    };
    // More than the window admits at once.
    const listings = Array.from({ length: 40 }, list);
    await store.close();
    expect(await Promise.all(listings)).toEqual(Array(40).fill(1));
    await expectCode(list(), 'unavailable');
  });

  longOnly(it)('creates and reads scattered ranges in one operation each, and never fills the holes', async () => {
    const { volume, second } = await createObject();
    const object = volume.object(generationOf(1), 2);
    const ranges = Array.from({ length: 40 }, (_, at) => ({ offset: at * 102_400, bytes: pattern(at, 4096) }));
    const before = await osdOperations(ceph);
    await done((waiter) => object.createRanges(ranges, waiter));
    await done((waiter) => second.immutableObject(object.generation, 2).readRanges(ranges, waiter));
    expect((await osdOperations(ceph)) - before).toBe(2);
    const next = (await owner(second, 1, 2, false)).object(object.generation, 2);
    await done((waiter) => next.fence(waiter));
    expect(await second.meter!.sizesOf('object', [object])).toEqual([40 * 4096]);
    await second.restoreBlock(object, await readOf(next, 0, 4 << 20));
    expect(await second.meter!.sizesOf('object', [object])).toEqual([40 * 4096]);
    await expectCode(
      done((waiter) => object.write(0, pattern(1, 512), waiter)),
      'stale-epoch',
    );
  });

  it('lets a volume write or zero a whole block whose object is lost', async () => {
    const { first: store, end } = await open();
    atTestEnd(end);
    const served = serve(store, await openMap(store, 1));
    const device = served as unknown as Device;
    await write(device, 0, 1, BLOCK);
    for (const value of [2, 0]) {
      await store.remove('object', served.pages.entryOf(0)!.sources);
      await expectCode(write(device, 0, value, BLOCK / 2), 'corrupt');
      await write(device, 0, value, BLOCK);
      expect(await read(device, 0, BLOCK)).toBe(value);
    }
  });

  it('restores a block without a truncation, which can corrupt erasure-coded objects in Ceph 20', async () => {
    const { object, second } = await createObject();
    const steps: number[] = [];
    const { submit } = RadosClient.prototype;
    const spy = vi.spyOn(RadosClient.prototype, 'submit').mockImplementation(function (this: RadosClient, operation) {
      steps.push(operation.steps);
      submit.call(this, operation);
    });
    await second.restoreBlock(object, pattern(1, 12_288).fill(0, 4096, 8192)).finally(() => spy.mockRestore());
    // The reads are those of the list of classes.
    expect(steps.filter((each) => each !== 0)).toEqual([WRITE_FULL, ZERO]);
  });

  it("sends a stream through its own client, and limits it beside another volume's small reads", async () => {
    const { object, second } = await createObject();
    const { client } = second as unknown as { client: { binding: NativeBinding } };
    // The binding's own properties are read-only.
    client.binding = { ...client.binding };
    const started = vi.spyOn(client.binding, 'read');
    const time = vi.spyOn(systemClock, 'nowMs').mockReturnValue(systemClock.nowMs());
    const read = (volume: number, offset: number, length: number) =>
      readOf(second.immutableObject(object.generation, object.index, volumeId(volume)), offset, length);
    const stream = (...places: number[]) => places.map((place) => read(1, place << 22, 4 << 20));
    const reads = [read(1, 0, 4096), ...stream(1, 2), read(2, 8192, 4096), ...stream(3, 4), read(2, 16_384, 4096)];
    const clients = started.mock.calls.map(([used]) => (used === started.mock.calls[0]![0] ? 'main' : 'stream'));
    for (const spy of [started, time]) spy.mockRestore();
    await Promise.all(reads);
    expect(clients).toEqual(['main', 'stream', 'stream', 'main', 'main']);
  });

  it('completes the reads in flight and in the limiter before it closes, and fails later ones', async () => {
    const store = await openAt({ ...newPlace(ceph), cacheBytes: 0 });
    const data = pattern(1, 1 << 20);
    await store.writeBlock(generationOf(1), 1, data);
    const read = (volume: number, length: number) =>
      readOf(store.immutableObject(generationOf(1), 1, volumeId(volume)), 0, length);
    await read(1, 512);
    const results: Uint8Array[] = [];
    for (let count = 0; count < 16; count++) void read(2, data.byteLength).then((bytes) => results.push(bytes));
    await store.close();
    expect(results.length).toBe(16);
    for (const bytes of results) expectBytes(bytes, data);
    await expectCode(read(1, 512), 'unavailable');
  });

  it('sends concurrent writes to an object as one operation', async () => {
    const { object } = await createObject();
    // Adjacent small and large extents, gaps, descending offsets, and a later write over an earlier one.
    const extents = [
      ...Array.from({ length: 16 }, (_, at) => [at * 4096, 4096] as const),
      [65536, 65536],
      [131072, 512],
      [300_000, 7],
      [200_000, 100],
      [200_100, 100],
      [4000, 200],
    ] as const;
    const expected = new Uint8Array(310_000);
    for (const [offset, length] of extents) expected.set(pattern(offset, length), offset);
    const before = await osdOperations(ceph);
    await Promise.all(
      extents.map(([offset, length]) => done((waiter) => object.write(offset, pattern(offset, length), waiter))),
    );
    expect((await osdOperations(ceph)) - before).toBe(1);
    expectBytes(await readOf(object, 0, expected.byteLength), expected);
  });

  longOnly(it)('aligns the data of large writes for the OSD, and still compares their epochs', async () => {
    const { volume, object, second } = await createObject();
    const data = pattern(1, 4 << 20);
    const copies = await osdAlignmentCopies(ceph, async () => {
      await done((waiter) => object.write(0, data, waiter));
      await done((waiter) => volume.object(generationOf(1), 2).create(0, data, waiter));
    });
    // Each of these writes would need 64 copies. The OSD's own database may need a few.
    expect(copies).toBeLessThan(32);
    const next = (await owner(second, 1, 256, false)).object(generationOf(1), 1);
    await done((waiter) => next.write(0, data, waiter));
    await done((waiter) => next.fence(waiter));
    await expectCode(
      done((waiter) => object.write(0, pattern(2, 1 << 20), waiter)),
      'stale-epoch',
    );
    expectBytes(await readOf(next, 0, data.byteLength), data);
  });

  it('applies none of the joined writes of a stale owner, or to a missing object', async () => {
    const { volume, object, second } = await createObject();
    const fenced = (await owner(second, 1, 2, false)).object(generationOf(1), 1);
    await done((waiter) => fenced.fence(waiter));
    const missing = volume.object(generationOf(1), 2);
    await Promise.all(
      [0, 512, 4096].flatMap((offset) => [
        expectCode(
          done((waiter) => object.write(offset, pattern(1, 512), waiter)),
          'stale-epoch',
        ),
        expectCode(
          done((waiter) => missing.write(offset, pattern(1, 512), waiter)),
          'not-found',
        ),
      ]),
    );
    expectBytes(await readOf(fenced, 0, 8192), new Uint8Array(8192));
    await expectCode(readOf(missing, 0, 1), 'not-found');
  });

  it('completes the writes that wait for an object before it closes a volume', async () => {
    const { volume, object } = await createObject();
    const results: unknown[] = [];
    for (let at = 0; at < 100; at++) object.write(at, pattern(1, 1), { storeDone: (error) => results.push(error) });
    await volume.close();
    expect(results).toEqual(new Array(100).fill(null));
  });

  longOnly(it)('refuses an erasure-coded pool without overwrites, before it writes to any pool', async () => {
    // With one OSD this pool serves no I/O: a check that tried a write would never end.
    await createErasureCodedPool(ceph.confFile, 'coded', { overwrites: false });
    const place = newPlace(ceph);
    for (const role of ['blocksPool', 'mapsPool']) {
      await expect(openAt({ ...place, [role]: 'coded' })).rejects.toMatchObject({
        code: 'conflict',
        hint: 'run `ceph osd pool set coded allow_ec_overwrites true`',
      });
    }
    await expect(openAt({ ...place, mustExist: true })).rejects.toThrow("there is no store in pool 'maps'");
  });

  it('inspects pools and access without a write', async () => {
    const place = newPlace(ceph);
    const inspect = async (namespace: string) => {
      const inspector = await RadosInspector.connect(
        { ...place, namespace, onBlocklisted: () => undefined },
        systemClock,
      );
      atTestEnd(() => inspector.close());
      return inspector;
    };
    await expect((await inspect('foreign')).checkAccess()).rejects.toMatchObject({ code: 'forbidden' });
    const inspector = await inspect(place.namespace);
    const replicated: Omit<PoolReport, 'name'> = {
      size: 1,
      isErasureCoded: false,
      lacksOverwrites: false,
      isFull: false,
      quotas: [],
    };
    expect(await inspector.pools()).toEqual(['maps', 'blocks'].map((name) => ({ name, ...replicated })));
    expect(await inspector.osdCount()).toBe(1);
    await expect(inspector.checkAccess()).rejects.toMatchObject({ code: 'not-found' });
    await (await openAt(place)).close();
    await inspector.checkAccess();
    for (const pool of ['maps', 'blocks'])
      expect(await run('rados', ['--conf', ceph.confFile, '-p', pool, '-N', place.namespace, 'ls'])).toBe(
        'superblock\n',
      );
  });
});
