/** Checks and diffs that run concurrently with garbage collection. */
import { expect, it } from 'vitest';
import { BLOCK_BYTES, Cluster } from '../../../chaos/sim/ownership/cluster.ts';
import { flush, write } from '../../../chaos/sim/ownership/io.ts';
import type { Generation } from '../../../src/base/index.ts';
import { diffPage } from '../../../src/volume/inspection/diff.ts';

async function writtenVolume() {
  const cluster = new Cluster(['a']);
  const { id } = cluster.create('v', 8);
  const { volumes, store } = cluster.node('a');
  const device = await cluster.until(volumes.attach('v'));
  for (let block = 0; block < 4; block++) await cluster.until(write(device, block * BLOCK_BYTES, 1 + block));
  await cluster.until(flush(device));
  return { cluster, id, volumes, store, device };
}

it('a check reports every missing block object, but none that the volume has dropped since', async () => {
  const { cluster, id, volumes, store, device } = await writtenVolume();
  await cluster.until(volumes.snapshot(id, 's'));
  const exists = store.objectExists.bind(store);
  let looked = 0;
  // After the first pass over the map, the volume drops block 1 and GC removes its object.
  const giveUp = async () => {
    for (let at = 0; at < BLOCK_BYTES; at += BLOCK_BYTES / 4) await write(device, BLOCK_BYTES + at, 9, BLOCK_BYTES / 4);
    await volumes.root(id);
    cluster.disk.objects.delete('1/1');
  };
  let givenUp: Promise<void> | null = null;
  store.objectExists = async (name) => {
    looked++;
    givenUp ??= giveUp();
    await givenUp;
    return exists(name);
  };
  expect(await cluster.until(volumes.check(id))).toMatchObject({ blocks: 4, problems: [] });
  expect(looked).toBeGreaterThan(4);
  cluster.disk.objects.delete('1/2');
  const { problems } = await cluster.until(volumes.check(id));
  expect(problems).toEqual(['block 2: its object of generation 1 is missing']);
});

it('a check reports objects that another volume may change', async () => {
  const { cluster, id, volumes } = await writtenVolume();
  const { id: snapshot } = await cluster.until(volumes.snapshot(id, 's'));
  expect((await cluster.until(volumes.check(snapshot))).problems).toEqual([]);
  const { id: other } = cluster.create('other', 8);
  const device = await cluster.until(volumes.attach('other'));
  await cluster.until(write(device, 0, 9));
  await cluster.until(volumes.root(other));
  expect((await cluster.until(volumes.check(snapshot))).problems).toEqual([]);
  expect((await cluster.until(volumes.check(other))).problems).toEqual([]);
  // Simulates a registry that allocated one generation twice.
  volumes.update({
    ...cluster.record('other'),
    openGenerations: cluster.record('other').openGenerations.map(() => 1 as Generation),
  });
  const { problems } = await cluster.until(volumes.check(snapshot));
  expect(problems[0]).toBe("block 0: its object of generation 1 may be changed by volume 'other'");
  expect(problems).toHaveLength(4);
});

it('a diff fails with a clear error if GC has removed its map', async () => {
  const { cluster, id, volumes, store } = await writtenVolume();
  const root = await cluster.until(volumes.root(id));
  cluster.disk.pages.clear();
  const request = { from: null, to: root, sizeBytes: 8 * BLOCK_BYTES, blockSizeBytes: BLOCK_BYTES, start: 0 };
  await expect(cluster.until(diffPage(store, request))).rejects.toMatchObject({
    code: 'unavailable',
    hint: expect.stringContaining('start again'),
  });
});

it('a client gets an error if its snapshot was removed while it attached', async () => {
  const { cluster, id, volumes } = await writtenVolume();
  const { id: snapshot } = await cluster.until(volumes.snapshot(id, 's'));
  const device = await volumes.attach('s');
  cluster.apply({ type: 'remove', id: snapshot, epoch: cluster.record('s').epoch });
  await expect(cluster.until(write(device, 0, 1))).rejects.toMatchObject({ code: 'read-only' });
  await expect(cluster.until(flush(device))).rejects.toMatchObject({
    code: 'not-found',
    message: expect.stringContaining("'s' was removed"),
  });
});

it('the map pages of a snapshot leave the cache with its last client', async () => {
  const { cluster, id, volumes } = await writtenVolume();
  await cluster.until(volumes.snapshot(id, 's'));
  const { loaded } = volumes['context'].pageCache;
  const before = loaded.bytes;
  for (const device of [await volumes.attach('s'), await volumes.attach('s')]) {
    await cluster.until(device.extents(0, device.sizeBytes));
    expect(loaded.bytes).toBeGreaterThan(before);
    await cluster.until(device.close());
  }
  expect(loaded.bytes).toBe(before);
});

it('a check reports its progress, and reads no more once its signal has aborted', async () => {
  const { cluster, id, volumes, store } = await writtenVolume();
  const reports: string[] = [];
  const progress = (done: number, total: number) => void reports.push(`${done}/${total}`);
  const controller = new AbortController();
  const check = () => cluster.until(volumes.check(id, { signal: controller.signal, progress }));
  await check();
  expect([reports[0], reports.at(-1)]).toEqual(['0/4', '4/4']);
  store.objectExists = () => Promise.reject(new Error('the check has continued'));
  controller.abort(new Error('cancelled'));
  await expect(check()).rejects.toThrow('cancelled');
});
