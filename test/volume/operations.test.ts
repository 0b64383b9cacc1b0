/**
 * What an owner does to a whole volume while its store fails: nothing is declared done that a power failure could take
 * back.
 */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { BLOCK_BYTES } from '../../chaos/sim/ownership/cluster.ts';
import { read, write } from '../../chaos/sim/ownership/io.ts';
import { SimObject } from '../../chaos/sim/volume/object.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import { MISSING, PagedTree } from '../../src/mapper/index.ts';
import type { Device } from '../../src/volume/device.ts';
import { attach, cluster, ownedByA, volumeId } from './ownership-support.ts';

let a: Device;

beforeEach(async () => {
  await ownedByA();
  a = await attach('a');
  for (let block = 0; block < 8; block++) await cluster.until(write(a, block * BLOCK_BYTES, 9, 4096));
});

afterEach(() => {
  expect(cluster.internalErrors).toEqual([]);
});

// Counterexample: the power fails, the dropped blocks are back, and the volume is grown over them.
test('a shrink is not finished before it is durable', async () => {
  const { volumes, store } = cluster.node('a');
  store.faults.syncError = 1;
  await expect(
    cluster.until(volumes.resize(volumeId(), { sizeBytes: BLOCK_BYTES, shrink: true })),
  ).rejects.toMatchObject({ code: 'io-error' });
  expect(cluster.record('v').zeroFromBytes).toBe(BLOCK_BYTES);
});

// Counterexample: the power fails, and the snapshot's map is not there.
test('a snapshot whose map could not be made durable is not registered', async () => {
  const { volumes, store } = cluster.node('a');
  store.faults.syncError = 1;
  await expect(cluster.until(volumes.snapshot(volumeId(), 's'))).rejects.toMatchObject({ code: 'io-error' });
  expect([...cluster.registry.volumes()].map(({ name }) => name)).toEqual(['v']);
});

test('a snapshot stays what it was, though its blocks were open for writing', async () => {
  await cluster.until(cluster.node('a').volumes.snapshot(volumeId(), 's'));
  await cluster.until(write(a, 0, 1));
  const snapshot = await cluster.until(cluster.node('a').volumes.attach('s'));
  expect(await cluster.until(read(snapshot, 0))).toBe(9);
});

// Counterexample: who has released a volume syncs it no more, and the next owner does not know what to sync.
test('a volume is released with everything durable, also what was written while it was folded', async () => {
  const { volumes, store } = cluster.node('a');
  store.atOnce = 0;
  const released = volumes.release(volumeId());
  // The fold's page, then its sync.
  for (let operation = 0; operation < 2; operation++) {
    store.land();
    store.holding = 1;
    await cluster.turns(10);
    expect(store.heldOperations).toBe(1);
  }
  await cluster.until(write(a, 0, 1));
  await a.close();
  store.land();
  await cluster.until(released);
  expect(cluster.record('v')).toMatchObject({ owner: null, clean: true });
  expect([...cluster.disk.objects.values()].filter(({ isDirty }) => isDirty)).toEqual([]);
});

test('a shrink under clients is refused, wherever they are attached, unless it is forced', async () => {
  const { volumes } = cluster.node('a');
  const shrink = { sizeBytes: BLOCK_BYTES, shrink: true, force: false };
  await expect(cluster.until(volumes.resize(volumeId(), shrink))).rejects.toMatchObject({ code: 'in-use' });
  const b = await attach('b');
  await a.close();
  await expect(cluster.until(volumes.resize(volumeId(), shrink))).rejects.toMatchObject({ code: 'in-use' });
  await cluster.until(volumes.resize(volumeId(), { ...shrink, sizeBytes: cluster.record('v').sizeBytes }));
  await cluster.until(volumes.resize(volumeId(), { ...shrink, force: true }));
  await b.close();
  expect(cluster.record('v').sizeBytes).toBe(BLOCK_BYTES);
});

test('a removal that is refused takes nothing away', async () => {
  await expect(cluster.until(cluster.node('a').volumes.removeVolume(volumeId()))).rejects.toMatchObject({
    code: 'in-use',
  });
  cluster.kill('a');
  cluster.voidOwnerships('a');
  expect(await cluster.until(read(await attach('b'), 0))).toBe(9);
});

/**
 * Node b has taken the volume over from a, which may still be writing, and cannot claim anything until the result is
 * called.
 */
async function takenOverWithoutFencing(): Promise<() => void> {
  const claim = vi.spyOn(SimObject.prototype, 'claim').mockImplementation((waiter) => {
    queueMicrotask(() => waiter.storeDone(new ArchipelagoError('no-space', 'simulated: no space for a copy')));
    return false;
  });
  onTestFinished(() => claim.mockRestore());
  cluster.expire('a');
  await cluster.until(cluster.node('b').volumes.own(volumeId()));
  return () => claim.mockRestore();
}

// Counterexample: what the owner before has under way lands in the snapshot.
test('a snapshot is not taken while blocks cannot be claimed', async () => {
  const thereIsSpace = await takenOverWithoutFencing();
  const { volumes } = cluster.node('b');
  await expect(cluster.until(volumes.snapshot(volumeId(), 's'))).rejects.toMatchObject({ code: 'no-space' });
  expect([...cluster.registry.volumes()].map(({ name }) => name)).toEqual(['v']);
  thereIsSpace();
  expect(await cluster.until(volumes.snapshot(volumeId(), 's'))).toMatchObject({ name: 's' });
});

// Counterexample: the rest of the last block is not zeroed, and old data is back when the volume is grown.
test('a shrink is not finished while the block that it cuts cannot be claimed', async () => {
  const thereIsSpace = await takenOverWithoutFencing();
  const { volumes } = cluster.node('b');
  const sizeBytes = BLOCK_BYTES + 512;
  await expect(cluster.until(volumes.resize(volumeId(), { sizeBytes, shrink: true }))).rejects.toMatchObject({
    code: 'no-space',
  });
  expect(cluster.record('v').zeroFromBytes).toBe(sizeBytes);
  thereIsSpace();
  await cluster.until(volumes.resize(volumeId(), { sizeBytes: 8 * BLOCK_BYTES, shrink: false }));
  const b = await attach('b');
  expect(await cluster.until(read(b, BLOCK_BYTES))).toBe(9);
  expect(await cluster.until(read(b, sizeBytes, BLOCK_BYTES))).toBe(0);
});

// Counterexample: the walk over the map passes a block whose page was evicted a moment ago, and what the owner before
// has under way lands in it.
test('a block is claimed also when its page has to be loaded again', async () => {
  const { store } = cluster.node('a');
  [store.atOnce, store.holding] = [0, 1];
  void write(a, 0, 1);
  await cluster.turns(10);
  expect(store.heldOperations).toBe(1);
  // The walk begins with the opening, and again when the volume is served.
  let evictions = 2;
  const { generationOf } = PagedTree.prototype;
  const looks = vi.spyOn(PagedTree.prototype, 'generationOf').mockImplementation(function (this: PagedTree, index) {
    return index === 0 && evictions-- > 0 ? MISSING : generationOf.call(this, index);
  });
  onTestFinished(() => looks.mockRestore());
  cluster.expire('a');
  await cluster.until(cluster.node('b').volumes.own(volumeId()));
  await cluster.until(cluster.node('b').volumes.snapshot(volumeId(), 's'));
  store.land();
  expect(await cluster.until(read(await cluster.until(cluster.node('b').volumes.attach('s')), 0))).toBe(9);
});

test('a volume that was opened for an operation is closed behind it, and one that somebody uses is not', async () => {
  const { volumes } = cluster.node('a');
  await cluster.until(volumes.snapshot(volumeId(), 'used'));
  await a.close();
  await cluster.until(volumes.release(volumeId()));
  await cluster.until(volumes.snapshot(volumeId(), 'unused'));
  await vi.waitFor(async () => {
    await cluster.turns(1);
    expect(cluster.record('v')).toMatchObject({ owner: null, clean: true });
  });
  const opened = cluster.until(volumes.snapshot(volumeId(), 'attached meanwhile'));
  const again = await attach('a');
  await opened;
  await cluster.turns(100);
  expect(cluster.record('v').owner).toMatchObject({ node: 'a' });
  await cluster.until(write(again, 0, 1));
});
