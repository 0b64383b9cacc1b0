/** The second phase of a shrink finishes by itself, returns the space, and never stands in the way of I/O. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { BLOCK_BYTES } from '../../../chaos/sim/ownership/cluster.ts';
import { read, write } from '../../../chaos/sim/ownership/io.ts';
import { SimObject } from '../../../chaos/sim/volume/object.ts';
import { ArchipelagoError, type Generation } from '../../../src/base/index.ts';
import { storeCall } from '../../../src/blocker/index.ts';
import type { Device } from '../../../src/volume/device.ts';
import { attach, cluster, handOver, startCluster, volumeAt, volumeId } from '../ownership-support.ts';

const BLOCKS = 40;
const FULL_BYTES = BLOCKS * BLOCK_BYTES;
/** Inside the second block. */
const SHRUNK_BYTES = BLOCK_BYTES + 512;

let a: Device;

const volumesOf = (node: string) => cluster.node(node).volumes;
const resize = (sizeBytes: number, node = 'a') =>
  volumesOf(node).resize(volumeId(), { sizeBytes, shrink: true, force: true });
const isPending = () => cluster.record('v').zeroFromBytes !== null;

beforeEach(async () => {
  startCluster(['a', 'b']);
  cluster.create('v', BLOCKS);
  a = await attach('a');
  await cluster.until(write(a, 0, 9, FULL_BYTES));
});

afterEach(() => {
  vi.restoreAllMocks();
  expect(cluster.internalErrors).toEqual([]);
});

/** Shrinks into a shared block while no block object can be created. The result makes free space. */
async function shrinkOnFullStore(): Promise<() => void> {
  await cluster.until(volumesOf('a').snapshot(volumeId(), 'before'));
  const create = vi.spyOn(SimObject.prototype, 'create').mockImplementation((_offset, _data, waiter) => {
    queueMicrotask(() => waiter.storeDone(new ArchipelagoError('no-space', 'the store is full')));
    return false;
  });
  expect(await cluster.until(resize(SHRUNK_BYTES))).toMatchObject({ sizeBytes: SHRUNK_BYTES });
  expect(isPending()).toBe(true);
  return () => create.mockRestore();
}

async function expectOnlyKeptData(device: Device): Promise<void> {
  expect(await cluster.until(read(device, 0, SHRUNK_BYTES))).toBe(9);
  expect(await cluster.until(read(device, SHRUNK_BYTES, FULL_BYTES - SHRUNK_BYTES))).toBe(0);
}

async function expectFinishedByItself(node: string): Promise<void> {
  await cluster.turns(500, 10_000);
  expect(isPending()).toBe(false);
  await cluster.until(resize(FULL_BYTES, node));
  await expectOnlyKeptData(await attach(node));
}

async function blocksWithData(generation: Generation): Promise<number[]> {
  const indexes: number[] = [];
  for (let index = 0; index < BLOCKS; index++) {
    const bytes = new Uint8Array(512);
    const object = cluster.node('b').store.immutableObject(generation, index);
    await cluster.until(storeCall((waiter) => object.read(0, bytes, waiter)));
    object.release();
    if (bytes[0] !== 0) indexes.push(index);
  }
  return indexes;
}

test('a shrink empties the block objects that no snapshot shares', async () => {
  await cluster.until(resize(SHRUNK_BYTES));
  expect(await blocksWithData(volumeAt('a').served!.map.naming)).toEqual([0, 1]);
});

test('a shrink on a full store succeeds, and finishes when there is free space', async () => {
  const makeSpace = await shrinkOnFullStore();
  await cluster.turns(200, 600_000);
  makeSpace();
  await expectFinishedByItself('a');
  const snapshot = await cluster.until(volumesOf('b').attach('before'));
  expect(await cluster.until(read(snapshot, 0, FULL_BYTES))).toBe(9);
});

test.each(['handover', 'takeover'])('after a %s, the volume is served while the store is full', async (change) => {
  const makeSpace = await shrinkOnFullStore();
  if (change === 'handover') await cluster.until(handOver('a', 'b'));
  else {
    cluster.kill('a');
    cluster.voidOwnerships('a');
  }
  expect(await cluster.until(read(await attach('b'), 0, SHRUNK_BYTES))).toBe(9);
  makeSpace();
  await expectFinishedByItself('b');
});

test('a grow and the snapshots report why they must wait, and a further shrink need not', async () => {
  await shrinkOnFullStore();
  const refusal = { code: 'no-space', message: expect.stringContaining("volume 'v' was shrunk") };
  await expect(cluster.until(resize(FULL_BYTES))).rejects.toMatchObject(refusal);
  await expect(cluster.until(volumesOf('a').snapshot(volumeId(), 's'))).rejects.toMatchObject(refusal);
  const joined = volumesOf('a').groups.serve({ group: 'g', id: volumeId(), step: 'fence' });
  await expect(cluster.until(joined)).rejects.toMatchObject(refusal);
  await cluster.until(resize(BLOCK_BYTES));
  expect(isPending()).toBe(false);
});

test('a snapshot finishes the shrink first, so that a larger clone has no old data', async () => {
  (await shrinkOnFullStore())();
  const { id, createdAt } = await cluster.until(volumesOf('a').snapshot(volumeId(), 's'));
  cluster.apply({ type: 'clone', snapshotId: id, name: 'clone', sizeBytes: FULL_BYTES, createdAt });
  await expectOnlyKeptData(await cluster.until(volumesOf('b').attach('clone')));
});

test('a revert ends the shrink, and no retry drops the restored data', async () => {
  const makeSpace = await shrinkOnFullStore();
  await a.close();
  await cluster.until(volumesOf('a').release(volumeId()));
  const { id, epoch } = cluster.record('v');
  cluster.apply({ type: 'revert', id, epoch, snapshotId: cluster.record('before').id });
  makeSpace();
  const device = await attach('a');
  await cluster.turns(100, 10_000);
  expect(await cluster.until(read(device, 0, FULL_BYTES))).toBe(9);
});

test('a shrink finishes after the lease has lapsed during it', async () => {
  // The regions cool, so that the shrink must confirm the ownership.
  await cluster.turns(50, 60_000);
  const { lease } = cluster.node('a');
  Object.assign(lease, { deadlineMs: 0 });
  const shrunk = Promise.allSettled([resize(SHRUNK_BYTES)]);
  await cluster.turns(200, 60_000);
  lease.extend(Number.POSITIVE_INFINITY);
  await expectFinishedByItself('a');
  expect(await shrunk).toMatchObject([{ status: 'fulfilled' }]);
});

test('I/O and the response do not wait for a slow second phase', async () => {
  const { zero } = SimObject.prototype;
  const resumed = Promise.withResolvers<void>();
  vi.spyOn(SimObject.prototype, 'zero').mockImplementation(function (this: SimObject, offset, length, waiter) {
    void resumed.promise.then(() => zero.call(this, offset, length, waiter) && waiter.storeDone(null));
    return false;
  });
  const shrunk = resize(SHRUNK_BYTES);
  await cluster.turns(100, 10_000);
  await cluster.until(shrunk);
  await cluster.until(write(await attach('b'), BLOCK_BYTES, 9, 512));
  expect(isPending()).toBe(true);
  resumed.resolve();
  await expectFinishedByItself('a');
});

test('a missing block object beyond the end does not stop a shrink', async () => {
  const { naming } = volumeAt('a').served!.map;
  volumeAt('a').served!.forgetBlocks();
  await cluster.until(cluster.node('a').store.remove('object', [{ generation: naming, index: 5 }]));
  await cluster.until(resize(SHRUNK_BYTES));
  await expectFinishedByItself('a');
});

test('fifty concurrent shrinks, grows and snapshots succeed', async () => {
  const commands = Array.from({ length: 50 }, (_, place) =>
    place % 3 === 2
      ? volumesOf('a').snapshot(volumeId(), `s${place}`)
      : resize(place % 3 === 0 ? SHRUNK_BYTES + (48 - place) * 8192 : FULL_BYTES),
  );
  await cluster.until(Promise.all(commands));
  await expectFinishedByItself('a');
});

test('a check during a shrink does not report the blocks beyond the end', async () => {
  vi.spyOn(SimObject.prototype, 'zero').mockImplementation((_offset, _length, waiter) => {
    queueMicrotask(() => waiter.storeDone(new ArchipelagoError('unavailable', 'the disk fails')));
    return false;
  });
  await cluster.until(resize(SHRUNK_BYTES));
  expect(await cluster.until(volumesOf('a').check(volumeId()))).toMatchObject({ blocks: BLOCKS, problems: [] });
});

test.each(['grow', 'snapshot'])('a %s does not wait for all trims of a large shrink', async (command) => {
  await cluster.until(resize(500 * BLOCK_BYTES));
  const large = await attach('a');
  for (let index = BLOCKS; index < 500; index++) await cluster.until(write(large, index * BLOCK_BYTES, 9, 512));
  const { zero } = SimObject.prototype;
  vi.spyOn(SimObject.prototype, 'zero').mockImplementation(function (this: SimObject, offset, length, waiter) {
    const run = () => void (zero.call(this, offset, length, waiter) && waiter.storeDone(null));
    cluster.node('a').clock.setTimer(1000, run);
    return false;
  });
  await cluster.until(resize(SHRUNK_BYTES));
  if (command === 'snapshot') await cluster.until(volumesOf('a').snapshot(volumeId(), 's'));
  await cluster.until(resize(FULL_BYTES));
  await expectOnlyKeptData(a);
});

test('a bad block beyond the end does not prevent a grow', async () => {
  const { zero } = SimObject.prototype;
  vi.spyOn(SimObject.prototype, 'zero').mockImplementation(function (this: SimObject, offset, length, waiter) {
    if (this.index !== BLOCKS - 1) return zero.call(this, offset, length, waiter);
    cluster.node('a').clock.setTimer(1, () => waiter.storeDone(new ArchipelagoError('io-error', 'bad sector')));
    return false;
  });
  await cluster.until(resize(SHRUNK_BYTES));
  await cluster.until(resize(FULL_BYTES));
  await expectOnlyKeptData(a);
});

test('a grow by one sector and another shrink drop the data of a shrink that a recovery has discarded', async () => {
  const finish = vi.spyOn(volumeAt('a').shrink, 'finish').mockRejectedValue(new ArchipelagoError('io-error', 'lost'));
  const { id, epoch } = await cluster.until(resize(SHRUNK_BYTES));
  cluster.apply({ type: 'clearZeroFrom', id, epoch, zeroFromBytes: SHRUNK_BYTES });
  await cluster.turns(50);
  finish.mockRestore();
  await cluster.until(resize(SHRUNK_BYTES + 512));
  expect(await cluster.until(read(await attach('a'), SHRUNK_BYTES, 512))).toBe(9);
  await cluster.until(resize(SHRUNK_BYTES));
  await expectFinishedByItself('a');
});
